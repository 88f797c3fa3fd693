"""Runs applications behind sidecar proxies through many failovers. For usage: scripts/dev/sidecar_apps.sh --help.

An application gets the two proxies in NEAR_URL and FAR_URL, and prints "step" after each piece of work. When its standard input
is closed, it checks its results and exits."""

import argparse
import contextlib
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.harness.certificates import Authority
from tests.harness.cluster import ROOT, Cluster, die_with_parent, patience, until
from tests.harness.downloads import install_from_conda_forge
from tests.harness.node_clients import install_node_packages
from tests.harness.sidecar import Sidecar

HERE = os.path.dirname(os.path.abspath(__file__))
PYTHON_PACKAGES = ("celery=5.6.3", "arq=0.26.1", "portalocker=3.2.0", "redis-py=5.3.0", "python=3.11")
FREEZE_S = 2
STEPS_BETWEEN_FAULTS = 3
DEADLINE_S = 120


class Application:
    """A context manager that kills the process and its children."""

    def __init__(self, name, command, home, urls):
        self.name, self.log = name, Path(home, f"{name}.log")
        environment = {**os.environ, "NEAR_URL": urls[0], "FAR_URL": urls[1], "PYTHONPATH": HERE, "PYTHONDONTWRITEBYTECODE": "1"}
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                command, cwd=home, env=environment, stdin=subprocess.PIPE, stdout=log, stderr=log, start_new_session=True, preexec_fn=die_with_parent
            )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def failure(self):
        return f"{self.name} ended with code {self.process.returncode}:\n" + self.log.read_text().replace("step\n", "")[-4000:]

    def steps(self):
        assert self.process.poll() is None, self.failure()
        return self.log.read_text().count("step\n")

    def finish(self):
        steps = self.steps()
        self.process.stdin.close()
        assert self.process.wait(patience(DEADLINE_S)) == 0, self.failure()
        print(f"PASS  {self.name:12} {steps} steps", flush=True)


def transfer(cluster):
    leader = cluster.wait_leader()
    leader.call("RAFT.TRANSFER", cluster.followers()[0].id)
    cluster.wait_leader(besides=leader)


def crash(cluster):
    leader = cluster.wait_leader()
    leader.kill()
    cluster.wait_leader(besides=leader)
    leader.start()


def freeze(cluster):
    leader = cluster.wait_leader()
    leader.pause()
    time.sleep(FREEZE_S)
    cluster.wait_leader(besides=leader)
    leader.resume()


def rolling_restart(cluster):
    for node in cluster.nodes:
        node.terminate()
        node.start()
        cluster.wait_all()


def await_progress(applications):
    for application, goal in [(one, one.steps() + STEPS_BETWEEN_FAULTS) for one in applications]:
        until(lambda one=application, goal=goal: one.steps() >= goal, DEADLINE_S, f"{application.name} makes progress", pause=0.1)


def start_cluster(stack):
    """Returns it with two proxies. Their user has the commands of the manual's `app`, on all keys and channels."""
    authority = Authority(stack.enter_context(tempfile.TemporaryDirectory()))
    pair = authority.issue("app")
    flags = [*authority.server_flags(pair), "--election_timeout_ms=400"]
    cluster = stack.enter_context(Cluster(3, flags, password="PASSWORD", tls=authority.context(pair)))
    rule = re.search(r"^ACL SETUSER app .*", Path(ROOT, "docs/operating/security.md").read_text(), re.MULTILINE)[0]
    assert cluster.call(*rule.replace("app:*", "*").split()) == "OK"
    return cluster, [stack.enter_context(Sidecar(cluster, *authority.cli_flags(pair), "--user", "app")) for _ in range(2)]


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev/sidecar_apps.sh")
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--restarts", type=int, default=3)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    home = install_node_packages(os.path.join(HERE, "node"), "sidecar_apps")
    install_from_conda_forge(f"{home}/python", "celery", *PYTHON_PACKAGES)
    python = f"{home}/python/bin/python"
    commands = {name: [python, f"{HERE}/applications.py", name] for name in ("celery", "arq", "portalocker")}
    commands |= {name: ["node", "applications.js", name] for name in ("socketio", "nestjs")}
    with contextlib.ExitStack() as stack:
        cluster, proxies = start_cluster(stack)
        urls = ["redis://app:PASSWORD@%s:%d" % proxy.address for proxy in proxies]
        stack.enter_context(Application("celery-worker", [python, "-m", "celery", "-A", "applications", "worker"], home, urls[::-1]))
        applications = [stack.enter_context(Application(name, command, home, urls)) for name, command in commands.items()]
        await_progress(applications)
        for fault in [transfer, crash, freeze] * options.rounds + [rolling_restart] * options.restarts:
            print(fault.__name__, flush=True)
            fault(cluster)
            cluster.wait_all()
            await_progress(applications)
            # A library may hide these from its application.
            for name in ("unresumable_connections_total", "unknown_outcomes_total", "refused_commands_total"):
                assert not any(proxy.metric(name) for proxy in proxies), f"a proxy reports {name}"
        for application in applications:
            application.finish()


if __name__ == "__main__":
    main()
