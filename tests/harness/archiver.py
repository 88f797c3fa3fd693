"""raftkv-cli backup --follow beside a cluster, and the check that a restore has the data that the cluster had."""

import datetime
import glob
import json
import os
import subprocess
import threading

from tests.harness.cluster import CLI, die_with_parent, patience, until
from tests.harness.wire import ConnectionLost


def offline(*words, **environment):
    """The JSON object of raftkv-cli backup list or restore."""
    command = [CLI, *map(str, words), "--json"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=patience(300), env={**os.environ, **environment})
    assert done.stdout, f"{command} ended with {done.returncode}: {done.stderr}"
    result = json.loads(done.stdout)
    assert result["ok"] == (done.returncode == 0), (done.returncode, result)
    return result


def online(cluster, *words):
    """The JSON object of a command that asks the cluster."""
    done = cluster.run_cli(*map(str, words), "--json", seconds=300)
    assert done.stdout, done
    result = json.loads(done.stdout)
    assert result["ok"] == (done.returncode == 0), done
    return result


def archive_in(directory):
    """The folder of the only archive in a backup's directory."""
    (folder,) = glob.glob(directory + "/*Z-*")
    return folder


def time_between_writes(cluster):
    """A time for --until that has all writes so far, and no later one. Writes of one millisecond share their time."""

    def now_ms():
        seconds, microseconds = map(int, cluster.call("TIME"))
        return seconds * 1000 + microseconds // 1000

    between = now_ms() + 1
    until(lambda: now_ms() > between, 10, "the cluster's clock advances")
    return datetime.datetime.fromtimestamp(between / 1000, datetime.UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def backup_age(cluster):
    return int(cluster.wait_leader().raft()["raft_backup_age_seconds"])


def backup_warning(cluster):
    """The doctor's warnings about backups, in one line; empty if nothing. A warning must show in its exit code."""
    done = cluster.run_cli("doctor", "--json")
    found = [one for one in json.loads(done.stdout)["findings"] if one["rule"] == "backup" and one["severity"] != "note"]
    assert not found or done.returncode == 1, done
    return " ".join(f"{one['what']} {one['advice']}" for one in found)


class Archiver:
    """A context manager. Its messages are in `log`, by default `directory` + ".log"."""

    def __init__(self, cluster, directory, *flags, log=None):
        self.cluster = cluster
        self.directory = directory
        self.flags = flags
        self.log = log or directory + ".log"

    def start(self):
        login = {"RAFTKV_PASSWORD": self.cluster.password or "", "RAFTKV_USER": self.cluster.user or ""}
        command = [CLI, "backup", "--follow", "--to", self.directory, "--nodes", self.cluster.node_list, *self.flags]
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env={**os.environ, **login}, preexec_fn=die_with_parent)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def __enter__(self):
        self.start()
        try:
            self.wait_for(1)
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(self, *_):
        self.kill()

    def told(self):
        with open(self.log) as log:
            return log.read()

    def check_running(self):
        assert self.process.poll() is None, f"the archiver has ended: {self.told()}"

    def periods(self, folder=None):
        """The pairs of indexes between which the archive can restore. `folder` picks one of several archives."""
        listed = offline("backup", "list", folder or self.directory).get("periods", [])
        return [(period["first"]["index"], period["last"]["index"]) for period in listed]

    def wait_for(self, index, folder=None):
        def has_it():
            self.check_running()
            return any(last >= index for _, last in self.periods(folder))

        until(has_it, 60, f"the archive reaches index {index}", 0.2)


class Digests:
    """A context manager that collects the digests on which the nodes have agreed, by index."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.seen = {}
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self._watch, daemon=True)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.thread.join()

    def _watch(self):
        while not self.stopping.wait(0.2):
            for node in [node for node in self.cluster.nodes if node.alive() and not node.paused]:
                try:
                    fields = node.raft()
                except (OSError, ConnectionLost, AssertionError):
                    continue
                if fields["raft_digest_last_ok_index"] == fields["raft_digest_last_index"] != "0":
                    self.seen[int(fields["raft_digest_last_index"])] = fields["raft_digest_last_value"]


def wrong_restores(directory, digests, scratch=None):
    """Restores each index of `digests`, and returns a text for each that fails or has another digest. The digest that
    restore prints is that of the file, read back."""
    wrong = []
    for index, digest in digests.items():
        out = f"{scratch or directory}-{index}.rdb"
        result = offline("restore", directory, "--before_index", index + 1, "--out", out)
        if result.get("digest") == digest:
            os.remove(out)
        else:
            wrong.append(f"at index {index} the cluster had {digest}, but the restore says {result}")
    return wrong
