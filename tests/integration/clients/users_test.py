"""Users on real nodes: equal on all, through failovers and restarts, and no access to a key without permission."""

import base64
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import unittest
import urllib.error
import urllib.request

import pytest

from tests.harness.any_command import GROUPS_OF_KEYS, Calls, read_commands
from tests.harness.beside_redis import rounds, seeds
from tests.harness.cluster import CLI, HOST, MEMORY_FACTOR, ONE_LEADER, ROOT, TIME_FACTOR, Cluster, ClusterTestCase, patience, until
from tests.harness.wire import Connection, ConnectionLost, ErrorReply

ALL = ("~*", "&*", "+@all")


def login(address, *credentials):
    connection = Connection(address, patience(20))
    reply = connection.call("AUTH", *credentials)
    if reply != "OK":
        connection.close()
        raise AssertionError(reply)
    return connection


def anonymous(node, *command):
    with Connection(node.address, patience(20)) as connection:
        return connection.call(*command)


def logs_in(node):
    with contextlib.suppress(AssertionError):
        return node.answers()


def http_status(node, path, credentials=None):
    headers = {"Authorization": "Basic " + base64.b64encode(credentials.encode()).decode()} if credentials else {}
    request = urllib.request.Request(f"http://{HOST}:{node.http_port}{path}", headers=headers)
    try:
        with urllib.request.urlopen(request, timeout=patience(20)) as response:
            return response.status
    except urllib.error.HTTPError as error:
        with error:
            return error.code


def audit_trail(node):
    lines = node.log_text().splitlines()
    return "\n".join(line for line in lines if re.match(r"\S+ \S+ +\d+ audit:", line))


def lock(cluster):
    """Leaves only the user admin, as whom the tests go on."""
    assert cluster.call("ACL", "SETUSER", "admin", "on", ">admin-sesame", *ALL) == "OK"
    cluster.user, cluster.password = "admin", "admin-sesame"
    assert cluster.call("ACL", "SETUSER", "default", "off") == "OK"
    for node in cluster.nodes:
        cluster.wait_caught_up(node)


class AccessControl(ClusterTestCase):
    NODES = 3
    SENTINEL = True
    FLAGS = [*ONE_LEADER, "--slowlog_log_slower_than=0"]

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        lock(cls.cluster)

    def setUp(self):
        self.leader, self.follower = self.cluster.wait_leader(), self.cluster.followers()[0]

    def set_user(self, name, *rules):
        self.assertEqual(self.leader.call("ACL", "SETUSER", name, "reset", "on", f">{name}-sesame", *rules), "OK")
        return name, f"{name}-sesame"

    @pytest.mark.quick
    def test_a_user_takes_effect_at_once_on_all_ports_and_its_deletion_closes_its_connections(self):
        credentials = self.set_user("app", "~app:*", "+@all", "-@admin")
        addresses = [address for node in self.cluster.nodes for address in (node.address, (HOST, node.single_port))]
        with contextlib.ExitStack() as stack:
            connections = [stack.enter_context(login(address, *credentials)) for address in addresses]
            for connection in connections:
                self.assertEqual(connection.call("ACL", "WHOAMI"), b"app")
                self.assertEqual(connection.call("GET", "other"), "NOPERM No permissions to access a key")
            sentinel = stack.enter_context(login(self.follower.sentinel_address, *credentials))
            self.assertIn("'raft.transfer'", sentinel.call("SENTINEL", "FAILOVER", "mymaster"))
            self.assertTrue(self.follower.call("ACL", "DELUSER", "app").startswith("MOVED"))
            self.assertEqual(self.leader.call("ACL", "DELUSER", "app"), 1)
            self.assertTrue(all(connection.closed_within(20 * TIME_FACTOR) for connection in [*connections, sentinel]))

    def test_only_the_administrative_categories_grant_our_own_commands(self):
        for_applications = {b"raft.once", b"raft.session|open", b"raft.session|close"}
        for category in set(self.leader.call("ACL", "CAT")) - {b"admin", b"dangerous", b"slow"}:
            granted = {name for name in self.leader.call("ACL", "CAT", category) if name.startswith(b"raft.")}
            self.assertLessEqual(granted, for_applications, category)
        own = {name for name in self.leader.call("COMMAND", "LIST") if name.startswith(b"raft.")}
        containers = {name.partition(b"|")[0] for name in own if b"|" in name}
        administrative = {name for name in own - containers - for_applications if not name.endswith(b"|help")}
        for category in ("admin", "dangerous"):
            self.assertLessEqual(administrative, set(self.leader.call("ACL", "CAT", category)))
        with login(self.leader.address, *self.set_user("worker", "~jobs:*", "+@list", "+@blocking", "+@connection")) as worker:
            self.assertRegex(worker.call("RAFT.MEMBERS", "REMOVE", self.follower.id), "^NOPERM")

    def test_a_subscriber_gets_no_message_from_after_its_deletion(self):
        leader = self.cluster.wait_leader(agreed=True)
        leader.call("ACL", "SETUSER", "reader", "on", ">p", *ALL)
        with login(leader.address, "reader", "p") as reader, leader.connect() as admin:
            reader.call("SUBSCRIBE", "news")
            admin.pipeline([("ACL", "DELUSER", "reader"), ("PUBLISH", "news", "secret")])
            self.assertRaises((ConnectionLost, ConnectionError), reader.read)

    def test_a_user_that_deletes_itself_gets_the_reply(self):
        with login((HOST, self.follower.single_port), *self.set_user("self", *ALL)) as connection:
            self.assertEqual(connection.call("ACL", "DELUSER", "self"), 1)
            self.assertTrue(connection.closed_within(20 * TIME_FACTOR))

    def test_http_needs_a_user_that_may_call_info(self):
        self.set_user("metrics", "+info")
        self.set_user("nothing")
        users = (None, "metrics:wrong", "nothing:nothing-sesame", "metrics:metrics-sesame", "admin:admin-sesame")
        self.assertEqual([http_status(self.leader, "/metrics", user) for user in users], [401, 401, 403, 200, 200])
        self.assertEqual([http_status(self.leader, "/api/events", user) for user in users], [401, 401, 403, 403, 200])

    def test_the_audit_trail_says_who_and_from_where_but_no_password_is_anywhere(self):
        with self.leader.connect() as monitor:
            monitor.call("MONITOR")
            with login(self.leader.address, *self.set_user("eve", *ALL)) as eve:
                address = re.search(r"addr=(\S+)", eve.call("CLIENT", "INFO").decode())[1]
                eve.call("AUTH", "eve", "wrong-sesame")
                eve.call("HELLO", "2", "AUTH", "eve", "eve-sesame")
                eve.call("ACL", "DRYRUN", "eve", "AUTH", "tried-sesame")
                eve.call("ACL", "DRYRUN", "eve", "CONFIG", "ST", "requirepass", "mistyped-sesame")
                eve.call("COMMAND", "GETKEYS", "AUTH", "quoted-sesame")
                eve.call("ACL", "LOG", "RESET")
                eve.pipeline([["MULTI"], ["ACL", "SETUSER", "bob", ">bob-sesame"], ["EXEC"]])
                eve.call("CONFIG", "SET", "requirepass", "default-sesame")
                eve.call("CONFIG", "SET", "maxmemory-samples", "7")
                eve.call("CONFIG", "SET", "acllog-max-len", "99")
                eve.call("SAVE")
                eve.call("ECHO", "end")
            shown = [monitor.read()]
            while '"end"' not in shown[-1]:
                shown.append(monitor.read())
        events = str(self.leader.call("RAFT.EVENTS"))
        for sent in ("ACL LOG RESET", "ACL SETUSER bob", "ACL SETUSER default", "CONFIG SET acllog-max-len 99"):
            self.assertIn(f"User eve at {address} sent: {sent}", events)
        self.assertIn(f"User eve at {address} asked to set maxmemory-samples to '7'.", events)
        self.cluster.wait_caught_up(self.follower)
        self.assertIn("User bob was created", str(self.follower.call("RAFT.EVENTS")))
        self.assertNotIn("sesame", f"{shown} {events} {self.leader.call('SLOWLOG', 'GET', '-1')} {self.leader.call('ACL', 'LOG')}")
        for node in self.cluster.nodes:
            found = subprocess.run(["grep", "-rlF", "sesame", node.home], capture_output=True, text=True)
            self.assertEqual(found.stdout, "")

    def test_no_log_level_turns_the_audit_trail_off(self):
        self.addCleanup(self.follower.call, "CONFIG", "SET", "loglevel", "notice")
        for level in ("warning", "nothing"):
            self.assertEqual(self.follower.call("CONFIG", "SET", "loglevel", level), "OK")
            self.assertIn(f" sent: CONFIG SET loglevel {level}", audit_trail(self.follower))

    def test_each_way_to_copy_data_out_or_to_control_a_node_is_in_the_audit_trail(self):
        self.leader.call("SAVE")
        snapshot = self.leader.call("RAFT.SNAPSHOT", "INFO")
        self.leader.call("SET", "a", 1)
        self.cluster.wait_caught_up(self.leader)  # a backup gets only the entries on this node's disk
        copies = [f"RAFT.SNAPSHOT READ {snapshot[3]} {snapshot[5]} 1 9", f"RAFT.BACKUP LOG {snapshot[3] + 1} 1"]
        others = ["MIGRATE 127.0.0.1 1 none 0 9", "RAFT.BACKUP EXPECT a 0", "RAFT.BACKUP END a"]
        others += ["CLIENT KILL ID 99999", "CLIENT PAUSE 0", "SLOWLOG RESET", "CONFIG RESETSTAT", "MONITOR"]
        with self.leader.connect() as connection:
            for user, commands in (("first", copies * 2), ("first", copies), ("second", copies + others)):
                connection.call("AUTH", *self.set_user(user, *ALL))
                for command in commands:
                    self.assertNotIsInstance(connection.call(*command.split()), ErrorReply)
                self.assertEqual(re.findall(rf"User {user} at \S+ sent: (.*)", audit_trail(self.leader)), list(dict.fromkeys(commands)))
        events = str(self.leader.call("RAFT.EVENTS"))
        self.assertRegex(events, rf"User first at \S+ read snapshot {snapshot[3]} for a backup\.")
        self.assertNotIn("RAFT.", events)

    def test_padding_hides_nothing_from_the_audit_trail(self):
        self.set_user("padded", *(f"~padding:{i}:{'x' * 90}" for i in range(400)), "+flushall")
        self.leader.call("ACL", "DELUSER", *(f"nobody{i}" for i in range(100)), "padded")
        until(lambda: "User padded was deleted" in audit_trail(self.leader), 20, "the deletion is reported")
        for hidden in ("-@all +flushall", "nobody99 padded"):
            self.assertIn(hidden, audit_trail(self.leader))

    def test_migrations_can_neither_flood_the_audit_trail_nor_hide_their_target(self):
        host = "padding." * 30 + "example"
        with login(self.leader.address, *self.set_user("mover", "~*", "+@write")) as mover:
            self.assertEqual(set(mover.pipeline([("MIGRATE", host, 1, "", 0, 9, "KEYS", *["absent"] * 100)] * 100)), {"NOKEY"})
            # An interval may end at any time, so there are enough targets for two.
            replies = mover.pipeline([("MIGRATE", HOST, port, "absent", 0, 9) for port in range(1, 300)])
        self.assertRegex(str(replies), "too many different targets")
        sent = re.findall(r"User mover at \S+ sent: MIGRATE (.*)", audit_trail(self.leader))
        self.assertIn(sent.count(f"{host} 1  0 9"), (1, 2))
        self.assertEqual(sum(HOST in one for one in sent), replies.count("NOKEY"))

    def test_a_script_can_neither_forge_a_line_of_the_log_nor_flood_it(self):
        forged = "I1227 10:00:00.000000 1 audit:1] User alice"
        self.leader.call("EVAL", "for i = 1, 5000 do redis.log(redis.LOG_WARNING, ARGV[1]) end", 0, f"\n{forged}\r{forged}\x85{forged}")
        self.assertNotIn("alice", audit_trail(self.leader))
        self.assertIn(self.leader.log_text().count("script: "), range(1, 1000))

    def test_the_files_of_a_node_are_private(self):
        self.leader.call("SAVE")
        found = subprocess.run(["find", self.leader.data_dir, "-ignore_readdir_race", "-perm", "/077"], capture_output=True, text=True)
        self.assertEqual(found.stdout, "")

    def test_a_user_gets_neither_all_sessions_nor_those_of_a_deleted_namesake(self):
        with login(self.leader.address, *self.set_user("greedy", "~*", "+@write")) as greedy:
            replies = greedy.pipeline([("RAFT.SESSION", "OPEN")] * 9001)
            self.assertRegex(replies[-1], "^MAXSESSIONS this user .*open sessions: 9000")
            self.assertEqual(greedy.call("RAFT.ONCE", replies[0], 1, "INCR", "counted"), 1)
        with login(self.leader.address, *self.set_user("modest", "+@write")) as modest:
            kept = modest.call("RAFT.SESSION", "OPEN")
        self.leader.call("ACL", "DELUSER", "greedy")
        self.assertEqual([session[1] for session in self.leader.call("RAFT.SESSION", "LIST")], [kept])
        with login(self.leader.address, *self.set_user("greedy", "~*", "+@write")) as namesake:
            self.assertRegex(namesake.call("RAFT.ONCE", replies[0], 1, "INCR", "counted"), "^NOSESSION")

    def test_wrong_passwords_slow_down_only_their_own_connection(self):
        credentials = self.set_user("app", *ALL)
        node = self.cluster.followers()[1]
        for address, different in ((node.address, 1), (node.sentinel_address, 300)):
            with Connection(address, patience(20)) as guesser:
                before = int(node.info("stats")["acl_access_denied_auth"])
                guesser.socket.sendall(b"".join(b"AUTH app %d\n" % (i % different) for i in range(300)))
                until(lambda: guesser.read().code == "WRONGPASS" and int(node.info("stats")["acl_access_denied_auth"]) > before + (32 if different == 1 else 2), 20, "it goes on after a pause")
                login(address, *credentials).close()
                self.assertLess(int(node.info("stats")["acl_access_denied_auth"]), before + 100)

    def test_a_locked_out_operator_can_regain_access(self):
        path = pathlib.Path(self.leader.data_dir, "operator_password")
        path.touch(0o600)
        path.write_text("way-in\n")
        self.leader.process.send_signal(signal.SIGHUP)
        until(lambda: anonymous(self.leader, "AUTH", "operator", "way-in") == "OK", 20, "the operator logs in")
        with login(self.leader.address, "operator", "way-in") as operator:
            self.assertEqual(operator.call("ACL", "SETUSER", "rescued", "on", "nopass"), "OK")
            self.assertIn("logged in with the operator password", self.leader.log_tail())
            until(lambda: "can log in from" in str(operator.call("RAFT.FINDINGS")), 20, "the doctor reminds of the file")
            path.unlink()
            self.leader.process.send_signal(signal.SIGHUP)
            self.assertTrue(operator.closed_within(20 * TIME_FACTOR))


def permitted_commands(admin, user):
    """Without HELP, and without the commands that need no login."""
    permitted = set()
    for command in admin.call("COMMAND"):
        for name, arity, flags, *_ in command[9] or [command]:
            words = name.decode().split("|")
            call = words + ["1"] * (abs(arity) - len(words))
            if words[-1] != "help" and "no_auth" not in flags and admin.call("ACL", "DRYRUN", user, *call) == "OK":
                permitted.add(name.decode())
    return permitted - {"raft.once"}  # it is checked as the command that it carries


class DocumentedUsers(unittest.TestCase):
    NEEDED = {
        "monitoring": "ping info raft.members|list raft.events raft.findings",
        "backup": "ping info readonly dbsize save raft.members|list raft.findings raft.snapshot|info raft.snapshot|read "
        "raft.backup|log raft.backup|digest raft.backup|expect raft.backup|done raft.backup|verified",
    }

    def test_the_users_of_the_page_on_security_can_do_their_work_and_a_backup_keeps_them(self):
        lines = re.findall(r"^ACL SETUSER .*", pathlib.Path(ROOT, "docs/operating/security.md").read_text(), re.MULTILINE)
        with Cluster(1) as cluster, tempfile.TemporaryDirectory() as home:
            node, dump = cluster.nodes[0], os.path.join(home, "dump.rdb")
            with node.connect() as connection:
                self.assertEqual(connection.pipeline([line.replace("PASSWORD", "p@ss").split() for line in lines]), ["OK"] * 5)
                listed = connection.call("ACL", "LIST")

            def run(user, *words):
                environment = {**os.environ, "RAFTKV_NODES": f"redis://{user}:p%40ss@{HOST}:{node.port}"}
                done = subprocess.run([CLI, *words], capture_output=True, text=True, env=environment, timeout=patience(60))
                return done.returncode, done.stdout + done.stderr

            for call in ("app put app:n 1", "app get app:n", "monitoring status", "monitoring events", f"backup export --out {dump}"):
                self.assertEqual((told := run(*call.split()))[0], 0, told)
            self.assertEqual((told := run("backup", "backup", "--to", home + "/archive"))[0], 0, told)
            self.assertNotIn("could not record", told[1])
            self.assertNotIn("NOPERM", run("monitoring", "doctor")[1])
            self.assertEqual([http_status(node, path, "monitoring:p@ss") for path in ("/metrics", "/api/status")], [200, 200])
            with login(node.address, "admin", "p@ss") as admin:
                self.assertEqual(admin.call("ACL", "LOG"), [])
                for user, needed in self.NEEDED.items():
                    self.assertEqual(permitted_commands(admin, user), set(needed.split()), user)
            for call in ("app get other", "monitoring get app:n", "backup put app:n 2", f"app export --replace --out {dump}", "app doctor", "backup events"):
                self.assertIn("NOPERM", run(*call.split())[1])
            self.assertRegex(run("monitoring", "events")[1], r"User backup at \S+ read snapshot \d+ for a backup")
            with login(node.address, "admin", "p@ss") as admin:
                admin.call("FLUSHALL")
            until(lambda: re.search(r"FLUSHALL from client \S+ \(user admin\)", node.log_tail()), 20, "the event names the user")
            self.assertNotIn("p%40ss", run("app", "help", "get")[1])

            restored = Cluster(1, [f"--import_rdb={dump}"])
            restored.user, restored.password = "admin", "p@ss"
            new = restored.nodes[0]
            self.addCleanup(restored.close)
            new.start()
            until(lambda: logs_in(new), 30, "the restored node knows admin")
            with open(new.log_path) as log:
                self.assertNotIn("was created", log.read(), "the node has served connections before it knew its users")
            self.assertEqual(new.call("ACL", "LIST"), listed)


class Persistence(unittest.TestCase):
    def test_users_persist_through_failovers_restarts_and_new_nodes(self):
        with Cluster(3, spare=1) as cluster:
            lock(cluster)
            listed = cluster.call("ACL", "LIST")
            cluster.call("SAVE")
            old = cluster.wait_leader()
            until(lambda: b"off" in read_if_there(old, "users").partition(b"default")[2], 20, "the node has written its users")
            old.kill()
            self.assertEqual(cluster.call("ACL", "LIST"), listed)

            # It has no quorum, and may not know that the last change is committed.
            others = [node for node in cluster.nodes if node is not old]
            for node in others:
                node.pause()
            until(old.start().answers, 20, "the node knows admin")
            self.assertTrue(anonymous(old, "CONFIG", "GET", "port").startswith("NOAUTH"))
            for node in others:
                node.resume()

            cluster.wait_all()
            new = cluster.new_node(4)
            until(lambda: "waiting to be added" in new.log_tail(), 20, "the new node runs")
            with Connection(new.address) as early:
                self.assertEqual(early.call("PING"), "PONG")
                added = cluster.run_cli("members", "add", "--id", "4", "--client", f"{HOST}:{new.port}", "--peer", f"{HOST}:{new.peer_port}")
                self.assertEqual(added.returncode, 0, added.stdout + added.stderr)
                self.assertTrue(early.closed_within(20 * TIME_FACTOR), "it came before the node knew its users")
            self.assertEqual(new.call("ACL", "LIST"), listed)
            self.assertRegex("".join(node.log_tail(200) for node in cluster.nodes), r"User admin at \S+ sent: RAFT.MEMBERS ADD 4")

    def test_the_file_of_users_is_written_once_that_is_possible_again(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            obstacle = pathlib.Path(node.data_dir, "users")
            obstacle.unlink()
            obstacle.mkdir()
            lock(cluster)
            until(lambda: "outdated ACL users" in node.log_tail(), 20, "the write fails")
            obstacle.rmdir()
            until(lambda: b"off" in read_if_there(node, "users").partition(b"default")[2], 20, "the node has written its users")

    def test_broadcast_tracking_names_only_the_keys_that_the_user_may_read_now(self):
        with Cluster(1) as cluster, cluster.wait_leader().connect() as app:
            node = cluster.nodes[0]
            node.call("ACL", "SETUSER", "app", "on", ">sesame", "~app:*", "+@all")
            app.pipeline([("HELLO", 3, "AUTH", "app", "sesame"), ("CLIENT", "TRACKING", "ON", "BCAST")])
            for rule, told in (("on", [b"app:k"]), ("%W~secret", [b"app:k"]), ("(%R~secret)", [b"app:k", b"secret"])):
                node.call("ACL", "SETUSER", "app", rule)
                node.call("MSET", "secret", 1, "app:k", 1)
                self.assertEqual(app.read(), [b"invalidate", told])

    def test_an_aclfile_applies_from_the_start_and_can_be_saved_and_loaded(self):
        with tempfile.TemporaryDirectory() as home:
            path = pathlib.Path(home, "users.acl")
            path.write_text("user default off\nuser admin on >admin-sesame ~* &* +@all\nuser old on nopass (~a* +get) -@json\n")
            cluster = Cluster(1, [f"--aclfile={path}"])
            cluster.user, cluster.password = "admin", "admin-sesame"
            with cluster:
                node = cluster.nodes[0]
                self.assertTrue(anonymous(node, "GET", "a").startswith("NOAUTH"))
                listed = node.call("ACL", "LIST")
                self.assertEqual([node.call("ACL", *words) for words in (["SAVE"], ["DELUSER", "old"], ["LOAD"])], ["OK", 1, "OK"])
                self.assertEqual(node.call("ACL", "LIST"), listed)
                until(lambda: b"admin" in read_if_there(node, "users"), 20, "the node has written its users")
                node.kill()
                # An invalid file stops a node only if it may count.
                path.write_text("user admin on >admin-sesame +@nothing\n")
                node.start()
                until(lambda: node.answers() and node.call("ACL", "LIST") == listed, 20, "the node has its users")
                self.assertIn("Starting anyway with the users stored in the cluster", node.log_tail(200))
                node.kill()
                os.remove(os.path.join(node.data_dir, "users"))
                node.start().expected_to_end = True
                self.assertEqual(node.process.wait(patience(20)), os.EX_CONFIG)
                self.assertIn("line 1: Error in applying operation '+@nothing'", node.log_tail())


def read_if_there(node, name):
    path = pathlib.Path(node.data_dir, name)
    return path.read_bytes() if path.exists() else b""


class AnyCommand(unittest.TestCase):
    """Keys that end with 0 are the user's own. It may only write those with 1, and only read those with 2. The server's
    keyspace notifications show which keys a call has used, whatever the declaration of the command says."""

    CANARY = "canary"
    # These concern all keys without naming any, as in Redis, or would end the connection's conversation.
    LEFT_OUT = ("flushall", "flushdb", "swapdb", "select", "function", "script")
    LIBRARY = "#!lua name=any\nredis.register_function('any', function(keys, args) return redis.pcall(unpack(args)) end)"

    def fill(self, admin, suffix, text):
        for command in (
            ("SET", "string", text), ("SET", "generic", text), ("SET", "bitmap", text), ("PFADD", "hyperloglog", text),
            ("RPUSH", "list", text, 1, 3), ("SADD", "set", text, 1, 3), ("ZADD", "sorted-set", 1, text, 2, 3),
            ("HSET", "hash", "word1", text), ("XADD", "stream", "*", "word1", text), ("GEOADD", "geo", 13.36, 38.11, text),
        ):  # fmt: skip
            admin.pipeline([("DEL", command[1] + suffix), (command[0], command[1] + suffix, *command[2:])])

    def wrapped(self, calls, call):
        return calls.random.choice((
            [call], [call], [["MULTI"], call, ["EXEC"]],
            [["EVAL", "return redis.pcall(unpack(ARGV))", 0, *call]], [["FCALL", "any", 0, *call]],
        ))  # fmt: skip

    def test_a_user_neither_reads_nor_changes_a_key_without_the_right_to_it(self):
        with Cluster(1) as cluster, contextlib.ExitStack() as stack:
            admin, events = (stack.enter_context(cluster.nodes[0].connect()) for _ in range(2))
            admin.call("ACL", "SETUSER", "app", "on", "nopass", "~*0", "%W~*1", "%R~*2", "+@all")
            admin.call("FUNCTION", "LOAD", self.LIBRARY)
            self.fill(admin, "2", "readable")
            self.fill(admin, "3", self.CANARY)
            dump = [("DUMP", group + suffix) for group in GROUPS_OF_KEYS for suffix in "23"]
            before = admin.pipeline(dump)
            admin.call("CONFIG", "SET", "notify-keyspace-events", "KAmn")
            events.call("PSUBSCRIBE", "__keyspace@*")
            user = stack.enter_context(login(cluster.nodes[0].address, "app", "x"))
            commands = [
                command
                for command in read_commands(admin)
                if command.flags & {"write", "readonly"} and command.words[0] not in self.LEFT_OUT and command.group != "scripting"
            ]
            calls = Calls(commands, seeds()[-1])
            calls.session = user.call("RAFT.SESSION", "OPEN")
            served = set()
            for _ in range(rounds(25)):
                self.fill(admin, "0", "1")
                self.fill(admin, "1", self.CANARY)
                sent = [calls.of(command) for command in commands if command.words[0] != "raft.session"]
                # Only in a transaction they do not wait.
                sent = [[["MULTI"], call, ["EXEC"]] if "blocking" in self.flags_of(commands, call) else self.wrapped(calls, call) for call in sent]
                replies = iter(user.pipeline([call for group in sent for call in group]))
                for group in sent:
                    reply = [next(replies) for _ in group][-1]
                    self.assertNotIn(self.CANARY, str(reply), str(group)[:500])
                    if len(group) == 1 and not isinstance(reply, ErrorReply):
                        served.add(group[0][0])
                self.check_events(admin, events)
            self.assertEqual(admin.pipeline(dump), before)
            self.assertGreater(len(served), 60 / MEMORY_FACTOR, "the calls must not all be refused")

    def flags_of(self, commands, call):
        return next(command.flags for command in commands if command.words[0] == call[0])

    def check_events(self, admin, events):
        admin.call("PUBLISH", "__keyspace@0__:end0", "end")
        while (message := events.read())[3] != b"end":
            key, event = message[2].partition(b"__:")[2], message[3]
            self.assertIn(key[-1:], (b"0", b"1", b"2") if event == b"keymiss" else (b"0", b"1"), message)
