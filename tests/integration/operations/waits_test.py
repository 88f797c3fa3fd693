"""Procedures wait for as long as a node makes progress, and do not rely on a node that is still loading its data."""

import os
import subprocess
import unittest
from pathlib import Path

from tests.harness.cluster import CLI, ROOT, SCRIPTS, Cluster, patience, until
from tests.integration.cluster.members_test import members
from tests.integration.operations.doctor_test import background, doctor, end_tracer, hang


def shell(program, script, **variables):
    environment = {**os.environ, **{name: str(value) for name, value in variables.items()}}
    return subprocess.run([program, "-uc", script], env=environment, capture_output=True, text=True, timeout=patience(60))


class Replacement(unittest.TestCase):
    def test_the_old_node_stays_until_the_new_one_has_loaded(self):
        with Cluster(1, spare=1, flags=["--log_tail_entries=0"]) as cluster:
            old = cluster.wait_leader()
            self.assertEqual(cluster.call("SET", "k", "v"), "OK")
            self.assertEqual(old.call("SAVE"), "OK")
            until(lambda: int(old.raft()["raft_first_index"]) != 1, 20, "the log is compacted")
            (snapshot,) = Path(old.data_dir, "snapshots").glob("*.rdb")
            new = cluster.new_node(2)
            until(new.answers, 20, "the new node answers")
            new.terminate()
            held = ["strace", "-D", "-f", "-P", f"{new.data_dir}/snapshots/{snapshot.name}", *hang("read,pread64"), *new.arguments()]
            new.arguments = lambda: held
            until(new.start().answers, 20, "the new node answers again")
            replace = ("members", "replace", "--id=1", "--new_id=2", f"--client={new.host}:{new.port}", f"--peer={new.host}:{new.peer_port}")
            with background(CLI, *replace, f"--nodes={old.host}:{old.port}") as command:
                try:
                    until(lambda: "n2 is loading its data" in doctor(old).stdout, 30, "the new node is loading", 0.2)
                    until(lambda: ",lag=0," in old.raft()["raft_peer0"], 20, "it has the whole log")
                    self.assertNotEqual(cluster.run_cli(*replace, "--deadline=1").returncode, 0)
                    self.assertEqual(members(cluster, old), {1: "voter", 2: "learner"})
                    until(lambda: "1 still loading" in cluster.run_cli("status").stdout, 20, "the status shows the load")
                    self.assertNotIn("has caught up", doctor(old).stdout)
                finally:
                    end_tracer(new)
                self.assertEqual(command.wait(patience(60)), 0, command.stderr.read())
            self.assertEqual(members(cluster, new), {2: "voter"})
            self.assertEqual(new.call("GET", "k"), b"v")


class ShellWait(unittest.TestCase):
    # Unsetting SECONDS makes it an ordinary variable, which serves as the clock.
    SCRIPT = f"""
        source '{SCRIPTS}/lib.sh'
        unset SECONDS; SECONDS=0
        finished() {{ (((SECONDS += 30) >= 300)); }}
        progress() {{ echo $((SECONDS < STALLS_AT ? SECONDS : STALLS_AT)); }}
        wait_until 60 finished progress; echo "$? $SECONDS"
    """

    def test_the_timeout_counts_from_the_last_progress(self):
        self.assertEqual(shell("bash", self.SCRIPT, STALLS_AT=1000).stdout, "0 300\n")
        self.assertEqual(shell("bash", self.SCRIPT, STALLS_AT=120).stdout, "1 180\n")


class HungNode(unittest.TestCase):
    def test_the_growth_of_its_log_is_no_progress(self):
        with Cluster(2, flags=["--main_thread_stall_ms=600000"]) as cluster:
            leader, (follower,) = cluster.wait_leader(), cluster.followers()
            pid = follower.process.pid

            def progress():
                return sum(map(int, shell("bash", f"source '{SCRIPTS}/lib.sh'; io_progress {pid}").stdout.split()))

            def hangs():
                return not follower.answers() and Path(f"/proc/{pid}/stat").read_text().split()[2] == "t"

            # A hang in epoll_wait() could be that of the peer loop, whose lock the standby thread needs.
            with background("strace", "-p", str(pid), *hang("accept4")):
                until(hangs, 30, "the main thread hangs while it accepts a client")
                before = progress()
                for _ in range(20):
                    self.assertEqual(leader.call("SET", "k", os.urandom(1 << 20)), "OK")
                self.assertEqual(progress(), before)


class PreStopHook(unittest.TestCase):
    """The chart's hook runs in pod kv-0, on a simulated clock. The pods in $LOADING become ready after 3000 s."""

    PODS = """
        clock=0
        cat() { :; }
        date() { echo "$clock"; }
        sleep() { clock=$((clock + STEP)); }
        probe() { { [ "$1" = "$POD_NAME" ] || [ $(($NO_DNS)) = 0 ]; } && { [ "$2" = /livez ] || readyz "$@"; }; }
        readyz() { ! in_list "$1" "$LOADING" || [ "$clock" -ge 3000 ] || [ "$2" = "/readyz?exclude=$FAILED" ]; }
        info_of() {
          if in_list "$1" "$LOADING"; then eval "printf '%s\\n' $INFO"; else printf '%s\\n' raft_first_index:50 "raft_applied_index:$clock"; fi
        }
    """

    def delay_s(self, info, loading="kv-1", limit=21600, failed="loaded", no_dns="0", step_s=300):
        common, stop = (Path(ROOT, "packaging/helm/raftkv/files", name).read_text() for name in ("common.sh", "stop.sh"))
        script = common + self.PODS + stop.replace("/proc/1/fd/1", os.devnull) + "date"
        limits = {"QUORUM_WAIT_SECONDS": 600, **({"QUORUM_WAIT_MAX_SECONDS": limit} if limit else {})}
        pods = {"INFO": info, "LOADING": loading, "FAILED": failed, "NO_DNS": no_dns}
        result = shell("sh", script, RELEASE="kv", POD_NAME="kv-0", REPLICAS=3, STEP=step_s, **pods, **limits)
        self.assertEqual(result.stderr, "")
        return int(result.stdout)

    def test_it_waits_while_a_pod_makes_progress(self):
        for info in ("loading_loaded_bytes:$clock", "raft_applied_index:$clock", "raft_leader_id:1 raft_last_index:3"):
            self.assertEqual(self.delay_s(info), 3000, info)

    def test_it_gives_up_on_a_stalled_pod(self):
        self.assertEqual(self.delay_s("loading_loaded_bytes:5 raft_leader_id:1 raft_last_index:$((clock+50))"), 600)

    def test_it_gives_up_on_a_pod_that_keeps_crashing_while_it_loads(self):
        self.assertEqual(self.delay_s("run_id:$clock loading_loaded_bytes:$clock"), 1200)
        self.assertEqual(self.delay_s("run_id:$((clock>600)) loading_loaded_bytes:$clock"), 3000, "a single restart")

    def test_it_gives_up_on_a_pod_without_space_for_a_snapshot(self):
        self.assertEqual(self.delay_s("raft_leader_id:1 raft_last_index:3 raft_disk_full:1"), 600)

    def test_following_the_writes_is_no_progress(self):
        self.assertEqual(self.delay_s("raft_applied_index:$clock", failed="proxy"), 600)

    def test_a_hung_node_does_not_use_up_the_grace_period(self):
        supervisor = Path(ROOT, "packaging/helm/raftkv/files/run.sh").read_text().partition("\nexec_server &\n")[2]
        for cause in "kill -TERM $$; false", "true":  # the pod is deleted, or its values change
            hung = f'sleep() {{ echo "$1"; }}; watch() {{ {cause}; }}; trap "" TERM; env sleep 600 &\n'
            result = shell("sh", hung + supervisor, QUORUM_WAIT_SECONDS=10)
            self.assertEqual(result.stdout.splitlines()[-1], "55")
            self.assertNotEqual(result.returncode, 0)

    def test_it_ends_within_the_grace_period(self):
        self.assertEqual(self.delay_s("loading_loaded_bytes:$clock", limit=900), 900)
        self.assertEqual(self.delay_s("loading_loaded_bytes:$clock", limit=None), 600, "a pod of an older chart")

    def test_the_only_pod_with_data_stays(self):
        self.assertEqual(self.delay_s("loading_loaded_bytes:$clock", loading="kv-1 kv-2"), 3000)

    def test_it_outlasts_a_short_dns_outage(self):
        for outage in "clock < 20", "clock >= 40 && clock < 60":
            self.assertEqual(self.delay_s("loading_loaded_bytes:$clock", limit=100, no_dns=outage, step_s=10), 100, outage)

    def test_it_hardly_delays_an_uninstall(self):
        """Without the Service, a pod can resolve only its own name."""
        self.assertEqual(self.delay_s("", no_dns="1", step_s=10), 30)

    def test_a_pod_that_is_not_needed_stops_at_once(self):
        for loading in ("", "kv-0 kv-1"):
            self.assertEqual(self.delay_s("loading_loaded_bytes:$clock", loading), 0)
