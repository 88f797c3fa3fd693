"""Archives are damaged at random, and archivers are killed. After the next check, the cluster's report must be true.

RAFTKV_DAMAGE_CASES=500 runs the whole campaign, and RAFTKV_DAMAGE_SEED=N chooses other damage."""

import collections
import concurrent.futures
import datetime
import glob
import os
import pathlib
import random
import re
import signal
import sys
import threading
import time

from tests.harness.archiver import Archiver, archive_in, backup_warning, offline, online, wrong_restores
from tests.harness.cluster import Cluster, until
from tests.integration.storage.backup_test import Case, write

CASES = int(os.environ.get("RAFTKV_DAMAGE_CASES", 6))
SEED = int(os.environ.get("RAFTKV_DAMAGE_SEED", 1))
KEEP_S = 20
CLUSTERS = 6  # most of a case is waiting


def kind_of(path):
    return re.match(r"[A-Za-z]+", path.name).group()


class Victim:
    """A cluster with a writer, and its archive, which keeps the scars of earlier cases."""

    def __init__(self, cluster, directory, foreign, seed):
        self.cluster, self.node, self.directory, self.foreign = cluster, cluster.nodes[0], directory, foreign
        self.random = random.Random(seed)
        self.archiver = Archiver(cluster, directory, "--interval", "1s", "--keep", f"{KEEP_S}s")
        self.digests = {}
        self.stopping = threading.Event()
        self.story = []

    def keep_writing(self):
        with self.node.connect() as connection:
            while not self.stopping.wait(0.25):
                connection.pipeline([("SET", f"k{random.randrange(200)}", os.urandom(40)), ("INCR", "n"), ("RAFT.BACKUP", "DIGEST")])
                fields = self.node.raft()
                if fields["raft_digest_last_index"] != "0":
                    self.digests[int(fields["raft_digest_last_index"])] = fields["raft_digest_last_value"]

    def damage(self):
        files = [path for path in pathlib.Path(archive_in(self.directory)).glob("[!.]*") if path.suffix != ".damaged"]
        kind = self.random.choice(sorted({kind_of(path) for path in files}))
        files = sorted((path for path in files if kind_of(path) == kind), key=lambda path: (len(path.name), path.name))
        path = self.random.choice([files[-1], self.random.choice(files)])
        other = self.random.choice([one for one in self.foreign if kind_of(one) == kind])
        how = self.random.choice(("delete", "truncate", "flip", "swap", "swap with its name"))
        self.story.append(f"{how} {path.name}")
        try:
            with open(path, "r+b") as file:
                at = self.random.randrange(max(len(content := file.read()), 1))
                if how == "truncate":
                    file.truncate(at)
                elif how == "flip" and content:
                    os.pwrite(file.fileno(), bytes([content[at] ^ 1 << self.random.randrange(8)]), at)
                elif how != "flip":
                    path.unlink()
            if how.startswith("swap"):
                (path if how == "swap" else path.with_name(other.name)).write_bytes(other.read_bytes())
        except FileNotFoundError:
            self.damage()  # the archiver has just renamed it

    def reports(self):
        return int(re.match(r"calls=(\d+)", self.node.info("commandstats").get("cmdstat_raft.backup|done", "calls=0")).group(1))

    def claimed_time(self):
        """The Unix time up to which the cluster claims, at least, that the archive restores; None if it claims nothing."""
        asked = time.time()
        age = int(self.node.raft()["raft_backup_age_seconds"])
        return None if age < 0 else asked - age - 1

    def assert_claim_is_true(self):
        if (claimed := self.claimed_time()) is None:
            return "nothing restores"
        listed = offline("backup", "list", self.directory)
        assert listed.get("periods"), f"a backup is claimed, but {listed}"
        first, last = listed["periods"][-1]["first"], listed["periods"][-1]["last"]
        assert datetime.datetime.fromisoformat(last["time"]).timestamp() >= claimed - 0.1, f"{claimed} is claimed, but {listed}"
        restored = offline("restore", self.directory, "--before_index", last["index"] + 1, "--out", out := self.directory + ".rdb")
        assert restored["ok"], restored
        os.remove(out)
        if known := [index for index in list(self.digests) if first["index"] <= index <= last["index"]]:
            assert not (wrong := wrong_restores(self.directory, {max(known): self.digests[max(known)]})), wrong
        return "whole" if listed["ok"] else "partly restores"

    def verify(self):
        return online(self.cluster, "backup", "verify", self.directory, "--digest_wait_s", 0)["ok"]

    def wait_until_green(self):
        began = time.time()

        def green():
            assert self.archiver.process.poll() is None, f"the archiver has ended with {self.archiver.process.returncode}"
            return (self.claimed_time() or 0) > began - 1 and offline("backup", "list", self.directory)["ok"] and self.verify()

        until(green, 90, "the archive is mended", 0.5)
        # Mending does not bring lost moments back. They are reported until they leave the retention period.
        warning = backup_warning(self.cluster)
        assert not warning or "is missing files" in warning, warning
        until(lambda: self.node.raft()["raft_backups_failing"] == "0", KEEP_S + 5, "the loss is older than --keep", 0.5)

    def run_case(self):
        check = self.random.choice(("running archiver", "next archiver", "verify"))
        self.story = [check]
        # Without snapshots the damage lasts until the test has looked at it.
        write(self.node, "ACL SETUSER default -raft.snapshot")
        time.sleep(self.random.random())
        if check != "running archiver":
            self.archiver.kill()
        for _ in range(self.random.choice((1, 1, 2, 3))):
            self.damage()
        if check == "verify":
            failed = not self.verify()
            assert self.node.raft()["raft_backups_failing"] == str(int(failed))
        else:
            # The first report may be that of a check which began before the damage.
            awaited = self.reports() + 2
            if check == "next archiver":
                self.archiver.start()
            until(lambda: self.reports() >= awaited, 60, "the next check", 0.1)
            self.archiver.process.send_signal(signal.SIGSTOP)
        outcome = self.assert_claim_is_true()
        write(self.node, "ACL SETUSER default +@all")
        if check == "verify":
            self.archiver.start()
        self.archiver.process.send_signal(signal.SIGCONT)
        if self.random.random() < 0.25:
            self.story.append("killed while it mends")
            time.sleep(self.random.random())
            self.archiver.kill()
            self.archiver.start()
        self.wait_until_green()
        return f"{check}: {outcome}"


class Campaign(Case):
    def run_cases(self, number, foreign):
        outcomes = collections.Counter()
        with Cluster(1) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
            victim = Victim(cluster, f"{self.archive}{number}", foreign, SEED + number)
            writer = pool.submit(victim.keep_writing)
            try:
                with victim.archiver:
                    victim.wait_until_green()
                    for case in range(number, CASES, CLUSTERS):
                        outcomes[victim.run_case()] += 1
                        print(f"case {case}: {', '.join(victim.story)}", file=sys.stderr)
            except AssertionError as error:
                files = "\n".join(sorted(glob.glob(victim.directory + "/*/*")))
                print(f"seed {SEED}, {victim.story}: {error}\n{files}\n{victim.archiver.told()[-3000:]}", file=sys.stderr)
                raise
            finally:
                victim.stopping.set()
            writer.result()
        return outcomes

    def test_what_is_said_to_be_restorable_restores_and_a_mended_archive_is_green(self):
        with Cluster(1) as cluster:
            self.backup(cluster)
            write(cluster.nodes[0], *["SET foreign 1"] * 100)
            self.backup(cluster)
        foreign = sorted(pathlib.Path(archive_in(self.archive)).glob("[!.]*"))
        with concurrent.futures.ThreadPoolExecutor(CLUSTERS) as pool:
            outcomes = sum(pool.map(lambda number: self.run_cases(number, foreign), range(CLUSTERS)), collections.Counter())
        print(f"seed {SEED}: {dict(sorted(outcomes.items()))}", file=sys.stderr)
        self.assertEqual(outcomes.total(), CASES)
