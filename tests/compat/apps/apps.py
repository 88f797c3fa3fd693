"""Runs applications on a cluster, one scenario after the other. For usage: scripts/dev/apps.sh --help."""

import argparse
import contextlib
import json
import os
import signal
import subprocess
import sys
import threading
import time
from typing import NamedTuple

from tests.harness.cluster import HOST, TIME_FACTOR, Cluster, die_with_parent, until
from tests.harness.node_clients import install_node_packages
from tests.harness.sidecar import Sidecar
from tests.harness.wire import Connection

HERE = os.path.dirname(os.path.abspath(__file__))
NODE_SOURCES = os.path.join(HERE, "node")
PYTHON = "/usr/bin/python3"  # Debian's own interpreter, for which the packages are installed
INTERPRETERS = {".js": "node", ".php": "php", ".py": PYTHON, ".rb": "ruby"}
LOSE_LEADER = "lose the leader"
INSTALL_S = 900
SCENARIO_S = 200


class Scenario(NamedTuple):
    script: str
    packages: tuple  # of npm or Debian, which the scenario tests
    worker: tuple = ()  # a second process, which is started again whenever it ends


SCENARIOS = {
    "ioredis": Scenario("node/ioredis_writes.js", ("ioredis",)),
    "node-redis": Scenario("node/node_redis_writes.js", ("redis",)),
    "predis": Scenario("predis_replicas.php", ("php-*predis",)),
    "redis-rb": Scenario("redis_rb_replicas.rb", ("ruby-redis",)),
    "bullmq": Scenario("node/bullmq.js", ("bullmq",)),
    "bull": Scenario("node/bull.js", ("bull",)),
    "bee-queue": Scenario("node/bee_queue.js", ("bee-queue",)),
    "socketio-pubsub": Scenario("node/socketio_pubsub.js", ("socket.io", "@socket.io/redis-adapter")),
    "socketio-streams": Scenario("node/socketio_streams.js", ("socket.io", "@socket.io/redis-streams-adapter")),
    "redlock": Scenario("node/redlock.js", ("redlock",)),
    "rate-limiter": Scenario("node/rate_limiter.js", ("rate-limiter-flexible",)),
    "sessions": Scenario("node/sessions.js", ("express-session", "connect-redis")),
    "keyv": Scenario("node/keyv.js", ("keyv", "@keyv/redis")),
    "django-cache": Scenario("django_cache.py", ("python3-django", "python3-django-redis")),
    "channels": Scenario("channels_layer.py", ("python3-django-channels", "python3-channels-redis")),
    "celery": Scenario(
        "celery_tasks.py",
        ("python3-celery",),
        (PYTHON, "-m", "celery", "-A", "celery_tasks", "worker", "--pool=threads", "--concurrency=4"),
    ),
    "rq": Scenario("rq_jobs.py", ("python3-rq",), ("rq", "worker", "--with-scheduler")),
    "sidekiq": Scenario(
        "sidekiq_jobs.rb", ("ruby-sidekiq",), ("sidekiq", "--require", "./sidekiq_jobs.rb", "--concurrency", "2")
    ),
}


class OurCluster:
    """A cluster of three nodes. The scenario talks to a follower, and loses the leader."""

    def __init__(self, flags, sentinel=False):
        self.cluster = Cluster(3, ["--digest_interval_s=1", *flags], single=True, sentinel=sentinel)

    def __enter__(self):
        self.cluster.__enter__()
        return self

    def __exit__(self, *error):
        self.cluster.__exit__(*error)

    def empty(self):
        """Deletes all keys. Returns the environment that leads a scenario to the single port of a follower."""
        self.cluster.wait_all()
        self.cluster.call("FLUSHALL")
        return {"REDIS_URL": f"redis://{HOST}:{self.cluster.followers()[0].single_port}"}

    def lose_leader(self):
        leader = self.cluster.wait_leader(agreed=True)
        leader.kill()
        self.cluster.wait_leader(besides=leader)
        leader.start()

    def compare_replicas(self):
        """Checks that all nodes have the same data after the scenario."""
        self.cluster.wait_all()
        begun = int(self.cluster.wait_leader().raft()["raft_applied_index"])

        def compared():
            self.cluster.call("SET", "digests", "compared")  # digests are compared only after writes
            states = [node.raft() for node in self.cluster.nodes]
            for state in states:
                if state["raft_digest_mismatches"] != "0":
                    raise AssertionError(f"the replicas differ: {state['raft_digest_last_mismatch']}")
            return all(int(state["raft_digest_last_ok_index"]) > begun for state in states)

        until(compared, 30, "all nodes have compared their digests", pause=0.2)


class OurSentinels(OurCluster):
    """The scenario knows only the Sentinel ports, and the leader's comes first. A lost leader stays down until the
    scenario has ended."""

    def __init__(self):
        super().__init__([], sentinel=True)

    def empty(self):
        super().empty()
        nodes = [self.cluster.wait_leader(), *self.cluster.followers()]
        return {"REDIS_URL": ";".join("sentinel://%s:%d" % node.sentinel_address for node in nodes)}

    def lose_leader(self):
        leader = self.cluster.wait_leader(agreed=True)
        leader.kill()
        self.cluster.wait_leader(besides=leader)

    def compare_replicas(self):
        for node in self.cluster.nodes:
            if node.expected_to_end:
                node.start()
        super().compare_replicas()


class OurSidecar(OurCluster):
    """The scenario connects through the sidecar proxy, and makes no allowance for lost replies."""

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            self.proxy = stack.enter_context(Sidecar(stack.enter_context(self.cluster)))
            self.running = stack.pop_all()
        return self

    def __exit__(self, *error):
        self.running.__exit__(*error)

    def empty(self):
        super().empty()
        return {"REDIS_URL": f"redis://{HOST}:{self.proxy.port}", "EXACTLY_ONCE": "1"}


class OtherServer:
    """A server that runs already. It can't lose its leader: instead all its connections are closed."""

    def __init__(self, port):
        self.port = port

    def __enter__(self):
        return self

    def __exit__(self, *error):
        pass

    def empty(self):
        with Connection((HOST, self.port), 10) as connection:
            connection.call("FLUSHALL")
        return {"REDIS_URL": f"redis://{HOST}:{self.port}"}

    def lose_leader(self):
        with Connection((HOST, self.port), 10) as connection:
            for kind in ("normal", "pubsub"):
                connection.call("CLIENT", "KILL", "TYPE", kind)

    def compare_replicas(self):
        pass


class Supervised:
    """The process of a worker. It and all processes that it has started end with the `with` block."""

    def __init__(self, command, **options):
        self.command = command
        self.options = options
        self.process = None
        self.lock = threading.Lock()
        self.stopping = False
        self.thread = threading.Thread(target=self.supervise)

    def supervise(self):
        while True:
            with self.lock:
                if self.stopping:
                    return
                self.process = subprocess.Popen(self.command, start_new_session=True, **self.options)
            self.process.wait()
            self.end_group()

    def end_group(self):
        try:
            os.killpg(self.process.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass

    def __enter__(self):
        if self.command:
            self.thread.start()

    def __exit__(self, *_):
        if self.command:
            with self.lock:
                self.stopping = True
                if self.process:
                    self.end_group()
            self.thread.join()


def answer(process):
    try:
        process.stdin.write("done\n")
        process.stdin.flush()
    except BrokenPipeError:
        pass  # the process has ended, and its exit code says more


def run_scenario(place, scenario, folder, log):
    """Returns whether the scenario ended with 0. Everything that it and its worker print goes to the log."""
    options = {
        "stderr": log,
        "text": True,
        "cwd": folder,
        "env": {**os.environ, **place.empty(), "PYTHONDONTWRITEBYTECODE": "1"},
        "preexec_fn": die_with_parent,
    }
    script = os.path.basename(scenario.script)
    command = [INTERPRETERS[os.path.splitext(script)[1]], script]
    with Supervised(scenario.worker, stdin=subprocess.DEVNULL, stdout=log, **options):
        process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, **options)
        timer = threading.Timer(SCENARIO_S * TIME_FACTOR, process.kill)
        timer.start()
        try:
            for line in process.stdout:
                log.write(line)
                log.flush()
                if line.strip() == LOSE_LEADER:
                    place.lose_leader()
                    answer(process)
            return process.wait() == 0
        finally:
            timer.cancel()
            process.kill()
            process.communicate()


def versions(packages):
    """The installed versions, according to the lock file or Debian."""
    with open(os.path.join(NODE_SOURCES, "package-lock.json")) as file:
        locked = json.load(file)["packages"]
    found = []
    for package in packages:
        entry = locked.get(f"node_modules/{package}")
        if entry:
            version = entry["version"]
        else:
            command = ["dpkg-query", "--show", "--showformat=${Version}", package]
            version = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        found.append(f"{package} {version}")
    return ", ".join(found)


def judge(place, name, home):
    """Runs a scenario and prints a line about it. If it failed, also prints the end of its log."""
    scenario = SCENARIOS[name]
    folder = home if scenario.script.startswith("node/") else HERE
    begin = time.monotonic()
    with open(os.path.join(home, f"{name}.log"), "w+") as log:
        passed = run_scenario(place, scenario, folder, log)
        place.compare_replicas()
        word, seconds = "PASS" if passed else "FAIL", time.monotonic() - begin
        print(f"{word}  {name:17} {seconds:4.0f} s  {versions(scenario.packages)}", flush=True)
        if not passed:
            log.seek(0)
            print("".join(f"      {line}" for line in log.readlines()[-20:]), flush=True)
    return passed


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev/apps.sh")
    route = parser.add_mutually_exclusive_group()
    route.add_argument("--port", type=int)
    route.add_argument("--sidecar", action="store_true")
    parser.add_argument("names", nargs="*", metavar="name", help=", ".join(SCENARIOS))
    arguments = sys.argv[1:]
    split = arguments.index("--") if "--" in arguments else len(arguments)
    options, flags = parser.parse_args(arguments[:split]), arguments[split + 1 :]
    unknown = sorted(set(options.names) - set(SCENARIOS))
    if unknown:
        parser.error(f"no scenario {', '.join(unknown)}; there are {', '.join(SCENARIOS)}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    home = install_node_packages(NODE_SOURCES, "apps", INSTALL_S)
    with OtherServer(options.port) if options.port else (OurSidecar if options.sidecar else OurCluster)(flags) as place:
        passed = [judge(place, name, home) for name in options.names or SCENARIOS]
    sys.exit(0 if all(passed) else 1)


if __name__ == "__main__":
    main()
