"""Long-running raftkv-cli commands continue when their passwords and certificates are rotated."""

import os
import pathlib
import shutil
import tempfile
import threading
import unittest

from tests.harness.background_cli import BackgroundCli
from tests.harness.beside_redis import start_redis
from tests.harness.certificates import Authority
from tests.harness.cluster import HOST, ONE_LEADER, Cluster, until
from tests.harness.sidecar import Sidecar
from tests.harness.wire import Connection


class Rotation(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.password = self.home / "password"
        self.password.write_text("old\n")

    def login(self, server, user, prefix=""):
        """Creates the user, and returns its flags."""
        self.assertEqual(server.call("ACL", "SETUSER", user, "on", ">old", "~*", "&*", "+@all"), "OK")
        return [f"--{prefix}user", user, f"--{prefix}password_file", str(self.password)]

    def test_each_command_reconnects_with_a_new_password_certificate_and_authority(self):
        old, new = Authority(self.home, "old"), Authority(self.home, "new")
        pair, new_pair = old.issue("node"), new.issue("node")
        cluster = self.enterContext(Cluster(1, [*ONE_LEADER, *old.server_flags(pair)], tls=old.context(pair)))
        node = cluster.nodes[0]
        cluster.call("RAFT.CHANGES", "SET", "stream")
        commands = {"backup": ["--follow", "--to", self.home / "archive"], "changes": ["follow", "stream"], "events": ["--follow"], "status": ["--watch"]}
        running = {name: BackgroundCli(self, cluster, name, *words, *self.login(cluster, name), *old.cli_flags(pair)) for name, words in commands.items()}
        proxy = self.enterContext(Sidecar(cluster, *self.login(cluster, "proxy"), *old.cli_flags(pair)))
        client = self.enterContext(proxy.connect())

        def all_work(key):
            until(lambda: isinstance(client.call("INCR", key), int) and key in running["changes"].output(), 30, "the change is printed", pause=0.2)
            cluster.call("ACL", "SETUSER", key)
            until(lambda: key in running["events"].output(), 30, "the event is printed")
            for name in ("backup", "status"):
                until(lambda name=name: f" user={name} ".encode() in node.call("CLIENT", "LIST"), 30, f"{name} is logged in", pause=0.1)

        all_work("before-rotation")
        self.password.write_text("new\n")
        for user in (*commands, "proxy"):
            cluster.call("ACL", "SETUSER", user, "<old", ">new")
        node.kill()
        shutil.copytree(new.home, old.home, dirs_exist_ok=True)
        cluster.tls = new.context(new_pair)
        node.start()
        all_work("after-rotation")

        shutil.copy(new.issue("other").key, pair.key)
        self.assertEqual(self.enterContext(proxy.connect()).call("PING"), "PONG")
        self.assertIn("keeping the previous TLS files", proxy.output())

    def test_a_migration_reconnects_to_both_sides(self):
        cluster = self.enterContext(Cluster(1, ONE_LEADER))
        port = start_redis(self, ["--repl-diskless-sync-delay", "0"])
        source = self.enterContext(Connection((HOST, port)))
        flags = [*self.login(cluster, "mover"), *self.login(source, "mover", "from_"), "--skip_users", "--spool_dir", self.home]
        BackgroundCli(self, cluster, "migrate", "--from", f"{HOST}:{port}", *flags)

        def copy(key):
            source.call("SET", key, 1)
            until(lambda: cluster.call("GET", key) == b"1", 30, f"{key} is copied")

        copy("initial")
        copy("streamed")
        self.password.write_text("new\n")
        for server in (source, cluster):
            server.call("ACL", "SETUSER", "mover", "<old", ">new")
            server.call("CLIENT", "KILL", "USER", "mover")
        copy("rotated")

    def test_an_idle_proxy_is_ready_only_while_it_can_log_in(self):
        cluster = self.enterContext(Cluster(1, ONE_LEADER))
        proxy = self.enterContext(Sidecar(cluster, *self.login(cluster, "proxy")))
        self.password.write_text("not valid yet\n")
        self.assertEqual(self.enterContext(proxy.connect()).call("PING"), "PONG")
        cluster.call("ACL", "SETUSER", "proxy", "<old", ">new")
        until(lambda: "new connections" in proxy.get("/readyz")[1], 30, "the proxy is not ready", pause=0.2)
        self.password.write_text("new\n")
        until(lambda: proxy.get("/readyz")[0] == 200, 30, "the proxy is ready again", pause=0.2)

    def test_a_rejection_by_another_server_does_not_discard_a_working_password(self):
        cluster, other = (self.enterContext(Cluster(1)) for _ in range(2))
        self.login(other, "proxy")
        other.nodes[0].pause()  # so that the proxy follows the first cluster
        proxy = self.enterContext(Sidecar(cluster, *self.login(cluster, "proxy"), nodes=f"{cluster.node_list},{other.node_list}"))
        other.nodes[0].resume()
        self.password.write_text("not valid yet\n")
        self.assertEqual(other.call("ACL", "DELUSER", "proxy"), 1)
        until(lambda: int(other.nodes[0].info("stats")["acl_access_denied_auth"]) >= 2, 30, "both passwords are rejected")
        self.assertNotIn("new password", proxy.output())
        self.assertEqual(self.enterContext(proxy.connect()).call("PING"), "PONG")

    def test_a_pipe_is_read_only_once(self):
        cluster = self.enterContext(Cluster(1, ONE_LEADER))
        self.password.unlink()
        os.mkfifo(self.password)
        threading.Thread(target=self.password.write_text, args=["wrong\n"], daemon=True).start()
        self.assertIn("WRONGPASS", cluster.run_cli("get", "--key", "k", *self.login(cluster, "reader")).stderr)
