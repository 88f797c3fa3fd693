"""Runs the tests of Redis or Valkey against a cluster. For usage: scripts/dev/redis_suite.sh --help."""

import argparse
import contextlib
import functools
import multiprocessing
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time

from tests.harness.beside_redis import redis_answers
from tests.harness.cluster import HOST, ONE_LEADER, Cluster, die_with_parent, free_port_base, until
from tests.harness.sidecar import Sidecar
from tests.compat.redis_suite import transfers
from tests.compat.redis_suite.expectations import Expectations

HERE = os.path.dirname(os.path.abspath(__file__))
UNITS = """
unit/type/string unit/type/incr unit/type/hash unit/type/list unit/type/list-2 unit/type/list-3 unit/type/set
unit/type/zset unit/type/stream unit/type/stream-cgroups unit/keyspace unit/expire unit/sort unit/bitops
unit/bitfield unit/geo unit/hyperloglog unit/dump unit/scan unit/multi unit/scripting unit/functions unit/pubsub
unit/pubsubshard unit/introspection unit/introspection-2 unit/info unit/info-command unit/querybuf unit/protocol
unit/acl unit/acl-v2 unit/other unit/quit unit/limits unit/slowlog unit/latency-monitor unit/tracking
unit/pause unit/lazyfree unit/auth
""".split()
USER_UNITS = ("unit/acl", "unit/auth")  # Valkey runs these only on servers that it starts itself
VALKEY_UNITS = [unit for unit in UNITS if not unit.startswith(USER_UNITS)]
VALKEY_UNITS += ["unit/hashexpire", "unit/commandlog", "unit/wait", "unit/replybufsize"]
EXPECTED = {"redis": "expected_failures.txt", "valkey": "expected_failures_valkey.txt"}

# A test without output for this long counts as hanging. The slowest one takes 20 s on an idle machine, and minutes
# on a busy one.
SILENCE_S = 1200
RESULT = re.compile(r"^\[(ok|err|ignore|exception|TIMEOUT)\]: (.*)$")
COLOUR = re.compile(r"\x1b\[[0-9;]*m")
# After the name of a failed test comes the name of its file.
FAILED = re.compile(r"^(.*) in tests/\S+\.tcl$")
# A test that ends with such an error counts as not run. It needs a subcommand of DEBUG that works on Redis's own
# structures and files, or it begins to act as a replica of Redis.
ONLY_FOR_REDIS = re.compile(r"Try DEBUG HELP\.|CONFIG SET - 'repl-ping-replica-period'")

# Without these changes, one refused command would hide the tests after it: file, old text, new text.
CHANGES = (
    # This command is outside of any test, at the beginning of each part of a unit.
    ("support/server.tcl", "        r config set $param $val\n", "        catch {r config set $param $val}\n"),
    # A failed test may have left its connection in MULTI, no memory for the next test, a pause, or no expiry.
    (
        "support/test.tcl",
        "            incr ::num_failed\n",
        "            incr ::num_failed\n            catch {reconnect; r client unpause; r config set maxmemory 0; "
        "r config set maxmemory-policy noeviction; r debug set-active-expire 1}\n",
    ),
    # These tests can run on an existing server, because their settings can be changed at run time.
    (
        "unit/pubsubshard.tcl",
        'external:skip"}} {\n    test "SPUBLISH/SSUBSCRIBE basics"',
        '"}} {\n    test "SPUBLISH/SSUBSCRIBE basics"',
    ),
    ("unit/limits.tcl", " external:skip", ""),
    ("unit/info.tcl", ' "external:skip"', ""),
    ("unit/acl.tcl", '{tags {"acl external:skip"}}', '{tags {"acl"}}'),
    ("unit/acl-v2.tcl", '{tags {"acl external:skip"}}', '{tags {"acl"}}'),
    # The words of Redis 8.
    ("unit/acl.tcl", "NOPERM*channels*", "NOPERM*channel*"),
    ("unit/acl.tcl", "on nopass resetchannels &foo", "on nopass sanitize-payload resetchannels &foo"),
    ("unit/acl.tcl", 'assert_equal "This user has', 'assert_match "User * has'),
    ("unit/acl-v2.tcl", 'assert_equal "This user has', 'assert_match "User * has'),
    ("unit/acl-v2.tcl", "NOPERM*keys*", "NOPERM*key*"),
    ("unit/acl-v2.tcl", "this user has no permissions to access one of the keys used as arguments", "No permissions to access a key"),
    ("unit/auth.tcl", '"auth external:skip"', '"auth"'),
    # With a password that is set at run time, only new connections must log in.
    ("unit/auth.tcl", "{requirepass foobar}} {\n", "{requirepass foobar}} {\n    r reset\n"),
    # These parts load an append-only file, or call DEBUG from scripts.
    ("unit/type/stream.tcl", '{"stream needs:debug"}', '{"stream external:skip"}'),
    ("unit/scripting.tcl", '{"scripting needs:debug"}', '{"scripting external:skip"}'),
)
VALKEY_CHANGES = (
    # The suite wants to find Valkey's program, even if it does not start it.
    ("support/set_executable_path.tcl", "![file executable $::VALKEY_SERVER_BIN]", "0"),
    # A failed test may also have left clients blocked, which the next test would count.
    ("support/test.tcl", "r client unpause; ", "r client unpause; r client kill flags b; "),
)
# Where Valkey and Redis 8 have other words for the same thing, RaftKV has Redis's. With these changes the tests go on to
# check the behavior.
REDIS_WORDS = (
    ("unit/hashexpire.tcl", "keys_with_volatile_items=", "subexpiry="),
    ("unit/hashexpire.tcl", "] expired_fields]", "] expired_subkeys]"),
    ("unit/functions.tcl", "to server.register_function", "to redis.register_function"),
    ("unit/functions.tcl", "calling server.register_function", "calling redis.register_function"),
    ("unit/functions.tcl", "*server.register_function must", "*redis.register_function must"),
)


def prepare(source, home, changes):
    """Makes a copy of the tests with these changes."""
    shutil.rmtree(home, ignore_errors=True)
    shutil.copytree(os.path.join(source, "tests"), os.path.join(home, "tests"))
    for name, line, instead in changes:
        path = os.path.join(home, "tests", name)
        with open(path) as file:
            text = file.read()
        if line not in text:
            raise SystemExit(f"{path} is not what this script knows: no line '{line.strip()}'")
        with open(path, "w") as file:
            file.write(text.replace(line, instead))


class Outcome:
    """The results in the output of one run of a unit."""

    def __init__(self, text):
        self.passed = []
        self.failed = {}  # by name of the test: the output about it
        self.ignored = 0
        self.transfers = 0
        self.hanging = None
        self.finished = re.search(r"\d+ seconds - unit/", text) is not None
        details = None
        lines = COLOUR.sub("", text).splitlines()
        for line, next_line in zip(lines, [*lines[1:], ""]):
            found = RESULT.match(line)
            if not found:
                if line.startswith("["):
                    details = None
                elif "(IN PROGRESS)" in line:
                    self.hanging = line.split("(IN PROGRESS) ", 1)[1]
                elif details is not None:
                    details.append(line)
                continue
            details = None
            kind, rest = found.groups()
            if kind == "ok":
                self.passed.append(re.sub(r" \(\d+ ms\)$", "", rest))
            elif kind == "ignore":
                self.ignored += 1
            elif kind == "err" and FAILED.match(rest) and ONLY_FOR_REDIS.search(next_line):
                self.ignored += 1
            elif kind in ("err", "exception"):
                named = FAILED.match(rest)
                details = [rest]
                self.failed[named.group(1) if named else f"outside of a test: {rest[:100]}"] = details


def run_once(home, address, unit, skipped, log):
    command = ["tclsh", "tests/test_helper.tcl", "--host", address[0], "--port", str(address[1]), "--durable"]
    command += ["--ignore-encoding", "--ignore-digest", "--tags", "-needs:repl", "--timeout", str(SILENCE_S)]
    # The suite listens 32 ports below --baseport, and ends if that port is in use.
    command += ["--clients", "1", "--baseport", str(free_port_base(1) + 32)]
    for name in skipped:
        command += ["--skiptest", name]
    printed = subprocess.run(
        [*command, "--single", unit], cwd=home, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=7200
    ).stdout.decode(errors="replace")
    with open(log, "a") as file:
        file.write(printed)
    return Outcome(printed)


@contextlib.contextmanager
def stock_server(options):
    port = free_port_base(1)
    command = [os.path.join(options.source, "src", f"{options.product}-server"), "--port", str(port), "--bind", HOST]
    command += ["--save", "", "--enable-debug-command", "yes", "--enable-protected-configs", "yes"]
    with tempfile.TemporaryDirectory() as folder:
        process = subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL, preexec_fn=die_with_parent)
        try:
            until(lambda: redis_answers(port), 20, "the stock server answers")
            yield HOST, port
        finally:
            process.kill()
            process.wait()


def new_cluster(options):
    # After a change of the leader the connections to the single port end. That should not happen because the
    # machine is busy.
    return Cluster(options.nodes, [*ONE_LEADER, "--enable_debug_command=local", *options.flags], single=True)


@contextlib.contextmanager
def server(options):
    """The address for one run. Each run has a new cluster, because a failed test leaves its settings behind."""
    if options.port:
        yield options.host, options.port
        return
    with new_cluster(options) as cluster:
        leader = cluster.wait_leader()
        yield leader.host, leader.single_port


def run_directly(options, home, unit, skipped, log):
    with (stock_server if options.stock else server)(options) as address:
        return run_once(home, address, unit, skipped, log)


def run_through_sidecar(options, home, unit, skipped, log):
    with new_cluster(options) as cluster:
        # The proxy and the transfers need a user of their own, because tests restrict the default user.
        assert cluster.call("ACL", "SETUSER", "harness", "on", ">secret", "~*", "+@all") == "OK"
        for node in cluster.nodes:
            cluster.wait_caught_up(node)
        cluster.user, cluster.password = "harness", "secret"
        with Sidecar(cluster) as proxy, transfers.Transfers(cluster, unit).running() as made:
            outcome = run_once(home, proxy.address, unit, skipped, log)
    outcome.transfers = made.count
    return outcome


def run_unit(options, home, expected, unit):
    """Runs a unit. A test that hangs hides the ones after it, so then the unit runs again without that test."""
    begin = time.monotonic()
    log = os.path.join(home, unit.replace("/", "_") + ".log")
    skipped = expected.skipped(unit)
    hanging = {}
    while True:
        outcome = (run_through_sidecar if options.sidecar else run_directly)(options, home, unit, [*skipped, *hanging], log)
        if outcome.hanging is None or outcome.hanging in hanging:
            break
        hanging[outcome.hanging] = [f"not over after {SILENCE_S} s"]
    outcome.failed.update(hanging)
    if not outcome.finished:
        outcome.failed["the unit did not reach its end"] = [f"see {log}"]
    return unit, outcome, time.monotonic() - begin


def run_units(options, home, expected):
    units = []
    for unit in options.unit or (VALKEY_UNITS if options.product == "valkey" else UNITS):
        if (reason := expected.left_out(unit)) and not options.unit:
            print(f"{unit}: left out: {reason}", flush=True)
        else:
            units.append(unit)
    with multiprocessing.Pool(options.jobs) as pool:
        yield from pool.imap_unordered(functools.partial(run_unit, options, home, expected), units)


def run_all(options, home, expected):
    bad = passed = failed = 0
    for unit, outcome, seconds in run_units(options, home, expected):
        surprises = expected.compare(unit, outcome)
        bad += len(surprises)
        passed += len(outcome.passed)
        failed += len(outcome.failed)
        print(
            f"{unit}: {len(outcome.passed)} passed, {len(outcome.failed)} failed, {outcome.ignored} not run;"
            f" {seconds:.0f} s" + (f"; {outcome.transfers} transfers" if options.sidecar else ""),
            flush=True,
        )
        for name, details in surprises.items():
            print(f"  {name}")
            print("".join(f"      {line[:300]}\n" for line in details[:12]), end="", flush=True)
        if options.verbose:
            for name in sorted(set(outcome.failed) - set(surprises)):
                print(f"  as expected: {name}")
    print(f"all units: {passed} passed, {failed} failed")
    print(f"{'FAIL' if bad else 'PASS'}: {bad} surprise(s); the whole output is in {home}")
    return bad == 0


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--product", choices=EXPECTED, required=True)
    parser.add_argument("--stock", action="store_true")
    parser.add_argument("--sidecar", action="store_true")
    parser.add_argument("--source", required=True)
    parser.add_argument("--unit", action="append")
    parser.add_argument("--host", default="127.0.0.1")
    parser.add_argument("--port", type=int)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--verbose", action="store_true")
    parser.add_argument("flags", nargs="*")
    options = parser.parse_args()
    if options.sidecar and (options.stock or options.port or options.product != "redis"):
        parser.error("--sidecar does not work with --stock, --port or --valkey")
    lists = [] if options.stock else [EXPECTED[options.product]]
    if options.sidecar:
        lists.append("expected_failures_sidecar.txt")
    expected = Expectations(*(os.path.join(HERE, name) for name in lists))
    home = os.path.join(os.environ["RAFTKV_BUILD_DIR"], f"{options.product}_suite", "stock" if options.stock else "run")
    changes = CHANGES + (transfers.CHANGES if options.sidecar else ())
    if options.product == "valkey":
        changes = tuple(change for change in CHANGES if not change[0].startswith(USER_UNITS))
        changes += VALKEY_CHANGES + (() if options.stock else REDIS_WORDS)
    prepare(options.source, home, changes)
    # The tests send many single writes. Each of them would wait for the disk, which is not what they test.
    if os.access("/dev/shm", os.W_OK):
        os.environ.setdefault("RAFTKV_TEST_DIR", "/dev/shm")
    sys.exit(0 if run_all(options, home, expected) else 1)


if __name__ == "__main__":
    main()
