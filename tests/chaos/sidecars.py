"""A run with --sidecar: the clients connect through sidecar proxies, and must notice nothing but delays."""

import contextlib
import os
from pathlib import Path

from tests.chaos.clients import FOLLOWING_CLIENTS
from tests.chaos.subscribers import Subscribers
from tests.harness.cluster import CLI
from tests.harness.sidecar import Sidecar

PROXIES = 2
OUTCOME_TIMEOUT_MS = 120_000  # much longer than any fault, so that no outage excuses an error
BACK_WITHIN_S = 3.0  # once there is a leader; the proxy's longest backoff is one second
HIDDEN = ("lost_links", "resent_commands", "recovered_replies")
NOT_HIDDEN = ("unknown_outcomes", "refused_commands", "unresumable_connections", "evicted_connections")


@contextlib.contextmanager
def running(run, cluster):
    """Yields the addresses of the proxies, and the Subscribers. Afterwards checks their metrics, and saves their logs."""
    programs = [CLI] * PROXIES
    if run.options.upgrade_from:  # installing a release does not restart the proxies
        programs.append(Path(run.options.upgrade_from).with_name("raftkv-cli"))
    proxies = [Sidecar(cluster, "--outcome_timeout_ms", OUTCOME_TIMEOUT_MS, program=program) for program in programs]
    with contextlib.ExitStack() as stack:
        for proxy in proxies:
            proxy.environment = os.environ  # with --secure: the user of the load, not the administrator
            stack.enter_context(proxy)
            stack.callback(lambda proxy=proxy: Path(run.folder, f"sidecar-{proxy.port}.log").write_text(proxy.output()))
        subscribers = Subscribers(proxies, OUTCOME_TIMEOUT_MS / 1000)
        stack.callback(subscribers.stopping.set)
        yield ["%s:%d" % proxy.address for proxy in proxies], subscribers
        totals = {name: sum(proxy.metric(f"{name}_total") for proxy in proxies) for name in HIDDEN + NOT_HIDDEN}
    run.say(f"the sidecar proxies: {totals}; their subscriber and watcher: {subscribers.counts}")
    totals["unresumable_connections"] -= subscribers.counts["disconnects"]
    if not subscribers.counts["messages"]:
        run.fail("nothing was measured", "the subscriber got no message")
    for name in filter(totals.get, NOT_HIDDEN):
        run.fail("not hidden", f"the proxies report {name}_total {totals[name]}")


def check_hidden(operations, problems, full_disks):
    """The only legitimate error is that of a leader whose disk is full, which a single Redis would return, too."""
    for op in operations:
        if op["client"] <= FOLLOWING_CLIENTS or (full_disks and "MISCONF" in op.get("error", "")):
            continue
        if "error" in op or op["ok"] == "unknown":
            problems.add("not hidden", f"client {op['client']}: {op.get('error', 'an unknown outcome')}", op)
