"""The recovery procedures for machines, run as their pages write them. The cluster has the packaged settings, TLS, and the
ready users, and the user `default` is off. Stand-ins for systemctl, runuser and ssh control the test's processes."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import threading
import unittest
from pathlib import Path

import pytest

from tests.harness.archiver import offline, time_between_writes
from tests.harness.certificates import Authority
from tests.harness.cluster import BUILD_DIR, CLI, HOST, ROOT, SERVER, Cluster, die_with_parent, patience, timeout_flags, until
from tests.harness.pages import blocks_of, commands_in, filled
from tests.harness.wire import Connection, ConnectionLost

pytestmark = pytest.mark.long

STAND_INS = {
    "systemctl": 'echo "$MACHINE $*" >"$SITE/request"; exit "$(cat "$SITE/reply")"',
    "runuser": 'shift 3; exec "$@"',
    "install": 'for last; do :; done; mkdir "$last"',
    "ssh": 'export MACHINE="$1" RAFTKV_CONFIG="$SITE/$1/raftkv.conf"; shift; exec "$@"',
}


def files_of(directory):
    return {path: path.read_bytes() for path in Path(directory).rglob("*") if path.is_file()}


class Site:
    """The machines 10.0.0.1 to 10.0.0.3 of production.md, and a writer. The password of each user is its name."""

    def __init__(self, stack, nodes=3, spare=1, settings=""):
        self.cluster = Cluster(nodes, spare=spare, password="first")
        self.settings = settings  # for all nodes
        self.home = Path(self.cluster.home)
        self.machines = {f"10.0.0.{node.id}": node for node in self.cluster.nodes}
        self.archive = self.home / "archive"
        self.authority = Authority(self.home)
        self.pair = self.authority.issue("node")
        self.cluster.tls = self.authority.context()
        self.acknowledged = []
        for name, node in self.machines.items():
            self.configure(name, node)
        self.make_stand_ins()
        stack.enter_context(self.cluster)
        (users,) = blocks_of("security.md", "Recommended users")
        for line in users.splitlines():
            assert self.cluster.call(*line.replace("PASSWORD", line.split()[2]).split()) == "OK", line
        self.cluster.user = self.cluster.password = "admin"
        (self.home / "admin.password").write_text("admin")
        self.cluster.wait_all()

    def configure(self, name, node):
        node.home = self.home / name
        node.home.mkdir()
        node.data_dir, node.settings = str(node.home / "data"), node.home / "raftkv.conf"
        node.log_path = node.home / "server.log"
        node.arguments = lambda: [SERVER, f"--config={node.settings}", *timeout_flags()]
        text = Path(ROOT, "packaging/raftkv.conf").read_text()
        node.settings.write_text(text + self.settings)
        self.set(node, f"node_id = {node.id}\ncluster = {self.cluster.members}\nstandalone_listen = {HOST}:{node.single_port}\n")
        node.settings.write_text(filled(node.settings.read_text(), self.examples(node)))

    def set(self, node, lines, without=()):
        names = "|".join([*re.findall(r"^(\w+) =", lines, re.MULTILINE), *without])
        node.settings.write_text(re.sub(rf"^({names}) =.*\n", "", node.settings.read_text(), flags=re.MULTILINE) + lines)

    def examples(self, node):
        found = {
            "/var/lib/raftkv": node.data_dir,
            "/run/raftkv/raftkv.sock": f"{self.home}/{node.port}.sock",
            "/etc/raftkv/raftkv.conf": node.settings,
            "/etc/raftkv/cluster.secret": self.cluster.secret_file,
            "/etc/raftkv/password": self.cluster.password_file,
            "/etc/raftkv/node.crt": self.pair.cert,
            "/etc/raftkv/node.key": self.pair.key,
            "/etc/raftkv/ca.crt": self.authority.cert,
            "/mnt/backups/raftkv": self.archive,
            "/backups/raftkv": self.archive,
        }
        for name, other in self.machines.items():
            ports = {7001: other.port, 17001: other.peer_port, 6379: other.single_port}
            found |= {f"{name}:{example}": f"{HOST}:{port}" for example, port in ports.items()}
        return found

    def make_stand_ins(self):
        (self.home / "bin").mkdir()
        for name, script in STAND_INS.items():
            (self.home / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
            (self.home / "bin" / name).chmod(0o755)
        for name in ("request", "reply"):
            os.mkfifo(self.home / name)
        self.requests = open(os.open(self.home / "request", os.O_RDWR))  # as a writer, too, so that it never ends
        # The thread must outlive the servers that it starts, or the kernel ends them.
        threading.Thread(target=self.serve_systemctl, daemon=True).start()

    def serve_systemctl(self):
        for request in self.requests:
            machine, verb, *_, unit = request.split()
            node = self.node_of(machine, unit)
            if verb in ("stop", "restart") and node.alive():
                node.terminate(30)
            if verb == "reload":
                node.process.send_signal(signal.SIGHUP)
            elif verb in ("start", "enable", "restart"):
                node.start()
                until(lambda node=node: self.listens(node) or not node.alive(), 30, f"{node} starts")
            (self.home / "reply").write_text(str(int(verb != "stop" and not node.alive())))

    def node_of(self, machine, _unit):
        return self.machines[machine]

    def listens(self, node):
        with contextlib.suppress(OSError, ConnectionLost), Connection(node.address, 5, self.cluster.tls) as connection:
            return connection.call("PING") is not None  # NOAUTH counts too

    def environment(self, node, user):
        machine = next(name for name, each in self.machines.items() if each is node)
        path = f"{self.home}/bin:{BUILD_DIR}:{ROOT}/packaging:{os.environ['PATH']}"
        login = {"RAFTKV_USER": user, "RAFTKV_PASSWORD": user} if user else {}
        return {**os.environ, **login, "PATH": path, "HOME": str(self.home), "SITE": str(self.home), "MACHINE": machine, "RAFTKV_CONFIG": str(node.settings)}

    def shell(self, node, commands, replacements=None, user="admin", code=0):
        """Runs commands of a page on that node's machine. Returns their output."""
        commands = filled(commands, self.examples(node) | (replacements or {}))
        done = subprocess.run(
            ["bash", "-ec", commands], cwd=node.home, env=self.environment(node, user), timeout=patience(120),
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        )  # fmt: skip
        assert done.returncode == code, f"{commands}ended with {done.returncode}:\n{done.stdout}"
        return done.stdout

    @contextlib.contextmanager
    def backup(self):
        """At the end of the block, the archive has all writes so far."""
        node = self.cluster.nodes[0]
        with subprocess.Popen([CLI, "backup", "--follow", "--to", self.archive], stdout=subprocess.DEVNULL, env=self.environment(node, "backup"), preexec_fn=die_with_parent) as archiver:
            try:
                self.wait_archived()
                yield
                self.wait_archived()
            finally:
                archiver.kill()

    def wait_archived(self):
        leader = self.cluster.wait_leader().raft()
        index = int(leader["raft_applied_index"])

        def reached():
            listings = [offline("backup", "list", folder) for folder in self.archive.glob("*-" + leader["raft_shard_id"])]
            return any(period["last"]["index"] >= index for listing in listings for period in listing.get("periods", []))

        until(reached, 60, f"the archive reaches index {index}", 0.1)

    def write(self, count=30):
        """Each write is a log entry of its own."""
        for _ in range(count):
            key = f"app:{len(self.acknowledged)}"
            until(lambda key=key: self.cluster.call("SET", key, key) == "OK", 30, f"{key} is written")
            self.acknowledged.append(key)

    def check(self):
        """The cluster has the acknowledged writes, no others, and is as hardened as before."""
        leader = until(self.leader, 60, "a leader accepts the user admin", 0.1)
        assert leader.call("MGET", *self.acknowledged) == [key.encode() for key in self.acknowledged]
        assert len(leader.call("KEYS", "app:*")) == len(self.acknowledged)
        with Connection(leader.address, 10, self.cluster.tls) as connection:
            assert connection.call("AUTH", "first").code == "WRONGPASS"

    def leader(self):
        with contextlib.suppress(AssertionError):  # a node that has yet to import its file has no user admin
            return self.cluster.wait_leader(60)

    def lose(self, *nodes):
        for node in nodes:
            node.kill()
            shutil.rmtree(node.data_dir)


class RecoveryPages(unittest.TestCase):
    def site(self, nodes=3):
        return Site(self.enterContext(contextlib.ExitStack()), nodes)

    def test_lost_machines_are_restored_by_one_command_each_and_without_a_password(self):
        site = self.site()
        with site.backup():
            site.write()
        old_id, archive = site.cluster.shard_id(), files_of(site.archive)
        site.lose(*site.cluster.nodes)
        each, _ = blocks_of("recovery.md", "Restore a backup")
        for node in site.cluster.nodes:
            self.assertIn("keys=30 ", site.shell(node, each, user=None))
        site.check()
        self.assertNotEqual(site.cluster.wait_leader().raft()["raft_shard_id"], old_id)
        self.assertEqual(files_of(site.archive), archive)
        for node in site.cluster.nodes:
            until(lambda node=node: not list(Path(node.data_dir).glob(".restore*")), 30, "the imported file is deleted")

        # Locked out: no password of the backup's users is known.
        (commands,) = blocks_of("security.md", "Locked out")
        leader = site.cluster.wait_leader()
        waiting = f"until grep -q 'operator login is now enabled' {leader.log_path}; do sleep 0.1; done\nREDISCLI_AUTH"  # as reload.sh does
        self.assertIn("OK", site.shell(leader, commands, {">...": ">new", "REDISCLI_AUTH": waiting}, user=None))
        site.cluster.password = "new"
        site.check()

    def test_a_running_cluster_goes_back_in_time_and_keeps_its_old_data(self):
        site = self.site()
        first = site.cluster.nodes[0]
        with site.backup():
            site.write()
            moment = time_between_writes(site.cluster)
            self.assertEqual(site.cluster.call("FLUSHALL"), "OK")
        each, for_all = blocks_of("recovery.md", "Restore a backup")

        # Nothing that fails touches the data.
        site.shell(first, for_all, {"2026-12-26T14:02:00Z": "2001-01-01T00:00:00Z"}, code=1)
        (first.home / "damaged.rdb").write_bytes(b"REDIS0010\xfe")
        self.assertIn(".restore.rdb", site.shell(first, each, {"/mnt/backups/raftkv": "damaged.rdb"}, code=1))
        site.set(first, f"shard_id = {site.cluster.shard_id()}\n")
        self.assertIn("remove join and shard_id", site.shell(first, each, code=1))
        site.set(first, "", without=["shard_id"])
        site.cluster.wait_all()
        self.assertEqual([name for name in os.listdir(first.data_dir) if name.startswith(("removed", ".restore"))], [])

        site.shell(first, for_all, {"2026-12-26T14:02:00Z": moment}, user=None)
        site.check()
        for node in site.cluster.nodes:
            self.assertEqual(offline("backup", "list", f"{node.data_dir}/removed-1")["shard_id"], site.cluster.shard_id())

    def test_a_lost_quorum_keeps_every_entry_of_the_survivor(self):
        site = self.site()
        survivor, second, third = site.cluster.nodes
        force, start, add = blocks_of("recovery.md", "When the quorum is permanently lost")
        self.assertIn("has a leader and a quorum", site.shell(survivor, force, code=1))
        self.assertIn("are running but rejected the login", site.shell(survivor, force, user=None, code=1))
        self.assertIn("is in use", site.shell(survivor, start, code=1))
        with site.backup():
            site.set(survivor, f"shard_id = {site.cluster.shard_id()}\n")
            site.write()
            site.cluster.wait_caught_up(survivor)
            survivor.kill()  # it forgets that its last entry is committed
            second.kill()
            site.lose(third)
            survivor.start()
            until(survivor.answers, 30, "the survivor answers")
            end = survivor.raft()["raft_last_index"]  # the archiver has written, too, until the crash

            export = f"raftkv-cli export --node {HOST}:{survivor.port} --out part.rdb\n"
            self.assertRegex(site.shell(survivor, export, code=1), f"part.rdb is incomplete.*snapshot_index=\\d+.* to {end}, .* n1 .* was kept")
            (survivor.home / "part.rdb").write_text("an earlier export")
            self.assertIn("was not overwritten", site.shell(survivor, export.rstrip() + " --replace\n", code=1))
            self.assertEqual((survivor.home / "part.rdb").read_text(), "an earlier export")
            self.assertIn("may contain acknowledged writes", site.shell(survivor, "raftkv-cli restore /var/lib/raftkv --out less.rdb\n", code=1))

            self.assertIn("starts a new archive", site.shell(survivor, force, user=None))
            site.check()
            site.write()
        self.assertEqual(len(list(site.archive.glob("*/ARCHIVE"))), 2)
        settings, _ = blocks_of("production.md", "Replace a machine")
        for name, node, new_id in (("10.0.0.2", second, 4), ("10.0.0.3", third, 5)):
            lines = settings.replace("10.0.0.3", name).replace("SHARD_ID", survivor.raft()["raft_shard_id"])
            site.set(node, filled(lines, site.examples(node) | {"node_id = 4": f"node_id = {new_id}"}), without=["cluster"])
            site.shell(node, start)
            site.shell(survivor, add.replace("10.0.0.2", name), {"--id 4": f"--id {new_id}"})
        survivor.kill()
        site.check()

    def test_the_only_node_saves_all_but_a_damaged_entry(self):
        site = self.site(1)
        (node,) = site.cluster.nodes
        site.write()
        node.kill()
        (wal,) = [path for path in Path(node.data_dir, "log").glob("*.log") if b"app:17" in path.read_bytes()]
        with wal.open("r+b") as file:
            file.seek(file.read().index(b"app:17"))
            file.write(b"X")
        (report,) = blocks_of("recovery.md", "When there is no other copy")
        self.assertIn("LOST TO DAMAGE: entry", site.shell(node, report))
        site.shell(node, report.rstrip() + " --yes_i_accept_data_loss\n")
        site.acknowledged.remove("app:17")
        site.check()

    def test_mistakes_are_undone_in_a_running_cluster(self):
        site = self.site()
        node = site.cluster.nodes[0]
        site.write()
        moment = time_between_writes(site.cluster)
        self.assertEqual(site.cluster.call("DEL", "app:3", "app:4"), 2)
        site.cluster.call("SET", "later", "write")
        site.cluster.wait_caught_up(node)
        (session,) = blocks_of("deleted-by-mistake.md", "After another mistake")
        self.assertIn("keys=30 ", site.shell(node, commands_in(session), {"2026-12-26 14:02:00": moment, "product:": "app:"}))
        site.check()

        (node.home / "undo.rdb").unlink()
        self.assertEqual(site.cluster.call("FLUSHALL"), "OK")
        doctor, session = blocks_of("deleted-by-mistake.md", "After `FLUSHALL` or `FLUSHDB`")
        index = until(lambda: re.search(r"--before_index (\d+)", site.shell(node, commands_in(doctor).rstrip() + " || true")), 30, "the note", 0.2)
        site.shell(node, commands_in(session), {"88121": index[1]})
        site.check()

        (session,) = blocks_of("recovery.md", "When the cluster's time is wrong")
        self.assertRegex(site.shell(node, commands_in(session)), r"No changes were made.*\n+OK\n")
        site.check()

    def test_an_export_and_a_restored_file_become_a_cluster(self):
        site = self.site()
        node = site.cluster.nodes[0]
        with site.backup():
            site.write()
            (export,) = blocks_of("backup.md", "One file")
            self.assertIn("keys=30 ", site.shell(node, commands_in(export), user="backup"))
            (node.home / "dump.rdb").rename(site.home / "export.rdb")
            self.assertEqual(site.cluster.call("FLUSHALL"), "OK")
        (session,) = blocks_of("backup.md", "Point-in-time restore")
        index = offline("backup", "list", site.archive)["flushes"][0]["index"]
        self.assertIn("keys=30 ", site.shell(node, commands_in(session), {"88121": index}, user=None))
        each, _ = blocks_of("recovery.md", "Restore a backup")
        for machine in site.cluster.nodes:
            site.shell(machine, each, {"/mnt/backups/raftkv": site.home / "export.rdb"}, user=None)
        site.check()

        # The single steps of backup.md.
        self.assertEqual(site.cluster.call("FLUSHALL"), "OK")
        for machine in site.cluster.nodes:
            site.shell(machine, "systemctl stop raftkv; raftkv-server --config=/etc/raftkv/raftkv.conf --set_data_aside")
            site.set(machine, f"import_rdb = {node.home}/dump.rdb\n")
        for machine in site.cluster.nodes:
            machine.start()
        site.check()
