"""The command line. An error is one line of text, and a refused start changes no files."""

import os
import re
import signal
import subprocess
import tempfile
import time
import unittest

import pytest

from tests.harness.certificates import Authority
from tests.harness.cluster import HOST, SERVER, TIME_FACTOR, Cluster, ClusterTestCase, die_with_parent, free_port_base, patience, until
from tests.harness.ports import port_is_free
from tests.harness.wire import Connection


def run_server(*flags, seconds=20, **more):
    """Runs a server that should end by itself."""
    return subprocess.run(
        [SERVER, *flags],
        capture_output=True,
        text=True,
        stdin=subprocess.DEVNULL,
        timeout=patience(seconds),
        preexec_fn=die_with_parent,
        **more,
    )


class Refusals(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3)
        cls.cluster.__enter__()
        cls.scratch = tempfile.TemporaryDirectory()

    @classmethod
    def tearDownClass(cls):
        cls.scratch.cleanup()
        cls.cluster.__exit__(None)

    def refused(self, flags, *words, code=os.EX_CONFIG):
        """The server must end with this exit code, and with one line on stderr that contains these words."""
        result = run_server(*flags, cwd=self.scratch.name)
        self.assertEqual(result.returncode, code, result)
        # Lines of the log are not errors: "I20260101 12:00:00.000000 ...".
        lines = [line for line in result.stderr.splitlines() if not re.match(r"I\d{8} ", line)]
        self.assertEqual(len(lines), 1, result.stderr)
        for word in words:
            self.assertIn(word.lower(), lines[0].lower())
        self.assertEqual(result.stdout, "")
        return lines[0]

    def test_an_empty_path_starts_no_node(self):
        self.refused(["--config="], "--config requires a path")

    def test_a_restore_for_another_release_of_the_cli_starts_no_node(self):
        for flag in "--restore=/backups", "--list_backup=/backups":
            self.refused([flag], "different releases")
        for argument in "from", "shard=x", "json=1", "speed=9":
            self.refused(["--restore", argument], "different releases")

    def single(self, **changes):
        """Flags for a one-node cluster with free ports and a new data folder. None as a value removes a flag."""
        base = free_port_base(1)
        flags = {
            "node_id": "1",
            "listen": f"{HOST}:{base}",
            "peer_listen": f"{HOST}:{base + 10000}",
            "cluster": f"1@{HOST}:{base}@{HOST}:{base + 10000}",
            "data_dir": os.path.join(self.scratch.name, f"data-{base}"),
        }
        flags.update(changes)
        return [f"--{name}={value}" for name, value in flags.items() if value is not None]

    def test_a_flag_that_does_not_exist(self):
        self.refused(self.single() + ["--no_such_flag=1"], "no_such_flag")

    def test_a_flag_with_a_value_of_the_wrong_kind(self):
        self.refused(self.single(heartbeat_ms="soon"), "heartbeat_ms")

    def test_values_out_of_range(self):
        for name, value in (
            ("heartbeat_ms", "0"),
            ("election_timeout_ms", "0"),
            ("maxclients", "0"),
            ("max_entry_bytes", "1"),
            ("maxmemory", "much"),
            ("read_mode", "psychic"),
            ("node_id", "0"),
            ("snapshot_write_bytes", "1000"),
            ("snapshot_rate_bytes", "1000"),
        ):
            with self.subTest(flag=name, value=value):
                self.refused(self.single(**{name: value}), name)

    def test_a_node_id_that_leaves_no_room_for_the_number_of_a_shard(self):
        self.refused(self.single(node_id=str(2**56)), str(2**56 - 1))

    def test_an_election_timeout_shorter_than_the_heartbeat(self):
        self.refused(self.single(heartbeat_ms="500", election_timeout_ms="100"), "election_timeout_ms")

    def test_invalid_addresses(self):
        for name in ("listen", "peer_listen"):
            for value in ("nonsense", "127.0.0.1", "127.0.0.1:0x", "127.0.0.1:99999", ":"):
                with self.subTest(flag=name, value=value):
                    self.refused(self.single(**{name: value}), name)

    def test_invalid_member_lists(self):
        one = "1@127.0.0.1:7001@127.0.0.1:17001"
        for value in (
            "nonsense",
            "1@127.0.0.1:7001",
            "x@127.0.0.1:7001@127.0.0.1:17001",
            one + "," + one,
            one + ",,",
            one + ",2@127.0.0.1:7001@127.0.0.1:17001",
        ):
            with self.subTest(value=value):
                self.refused(self.single(cluster=value), "cluster")

    def test_a_node_that_is_not_in_the_member_list(self):
        self.refused(self.single(node_id="7"), "node_id", "7")

    def test_join_needs_an_address_and_a_shard_id(self):
        base = self.single()[1].split("=")[1]
        shard_id = "--shard_id=" + "a" * 40
        self.refused(["--join", f"--listen={base}"], "--join", "--shard_id", "members list")
        self.refused(["--join", shard_id], "--join", "--listen")
        self.refused(["--join", f"--listen={base}", "--shard_id=SHARD_ID"], "40 hexadecimal digits", "members list")
        self.refused(self.single(shard_id="2"), "use --shard=2")
        self.refused(self.single() + ["--join", shard_id], "--join", "--cluster")

    def test_a_secret_that_is_missing_or_short(self):
        path = os.path.join(self.scratch.name, "secret")
        self.refused(self.single(cluster_secret_file=path), f"--cluster_secret_file={path}", "no such file", "generate a secret")
        with open(path, "w") as file:
            file.write("hunter2\n")
        self.refused(self.single(cluster_secret_file=path), "line 1 is too short (7 bytes)", "at least 32")

    def test_a_cluster_on_several_machines_needs_a_secret(self):
        base = free_port_base(1)
        members = f"1@{HOST}:{base}@{HOST}:{base + 10000},2@192.0.2.7:{base}@192.0.2.7:{base + 10000}"
        data = os.path.join(self.scratch.name, "secretless")
        self.refused(self.single(cluster=members, data_dir=data), "requires a cluster secret", "--cluster_secret_file")
        self.assertFalse(os.path.exists(data))

    def test_the_settings_of_a_named_node_are_checked(self):
        named = ["--node_name=kv-1", f"--listen={HOST}:7001", "--peers=kv:17001"]
        self.refused(named, "secret")
        self.refused(named[1:], "require --node_name")
        self.refused(named[:2], "requires --peers")
        for flag, words in (
            ("--node_name=a;b", "letters"),
            ("--join", "cannot be combined"),
            ("--peers=kv:1,kv:1", "twice"),
            ("--listen=0.0.0.0:7001", "--announce"),
            ("--announce=kv:7001", "without a port"),
            ("--bootstrap=true", "Unix time"),
        ):
            self.refused([*named, flag], words)

    def test_an_unreadable_dump_bootstraps_no_cluster(self):
        dump = os.path.join(self.scratch.name, "no-dump.rdb")
        data = os.path.join(self.scratch.name, "import-data")
        single = self.single(data_dir=data)
        self.refused(single + [f"--import_rdb={dump}"], f"--import_rdb={dump}", "no such file", code=1)
        with open(dump, "wb") as file:
            file.write(b"REDIS0009 and nothing right behind it")
        self.refused(single + [f"--import_rdb={dump}"], f"--import_rdb={dump}", code=1)
        self.assertFalse(os.path.exists(data))

    def test_an_unknown_follower_read_mode(self):
        self.refused(self.single() + ["--follower_reads=fast"], "follower_reads", "linearizable")

    def test_a_password_file_without_a_password(self):
        file = os.path.join(self.scratch.name, "password")
        self.refused(self.single(requirepass_file=file), file, "No such file")
        with open(file, "w") as empty:
            empty.write("\n")
        self.refused(self.single(requirepass_file=file), file, "the file contains no password")

    def test_an_occupied_client_port(self):
        node = self.cluster.nodes[0]
        line = self.refused(
            self.single(listen=f"{HOST}:{node.port}", cluster=f"1@{HOST}:{node.port}@{HOST}:40199", peer_listen=f"{HOST}:40199"),
            str(node.port),
            code=1,
        )
        self.assertRegex(line.lower(), "in use|occupied|taken")

    def test_an_occupied_peer_port(self):
        node = self.cluster.nodes[0]
        base = free_port_base(1)
        line = self.refused(
            self.single(
                listen=f"{HOST}:{base}",
                peer_listen=f"{HOST}:{node.peer_port}",
                cluster=f"1@{HOST}:{base}@{HOST}:{node.peer_port}",
            ),
            str(node.peer_port),
            code=1,
        )
        self.assertRegex(line.lower(), "in use|occupied|taken")

    def test_a_data_directory_that_a_running_node_holds(self):
        node = self.cluster.nodes[1]
        base = free_port_base(1)
        flags = [
            "--node_id=2",
            f"--listen={HOST}:{base}",
            f"--peer_listen={HOST}:{base + 10000}",
            f"--cluster={self.cluster.members}",
            f"--cluster_secret_file={self.cluster.secret_file}",
            f"--data_dir={node.data_dir}",
        ]
        self.refused(flags, "in use", node.data_dir, str(node.process.pid), code=1)
        self.assertTrue(node.answers())

    def stopped_follower(self):
        node = self.cluster.followers()[0]
        self.assertEqual(node.terminate(), 0)
        return node

    def test_a_data_directory_of_another_node(self):
        node = self.stopped_follower()
        other = next(n for n in self.cluster.nodes if n is not node)
        flags = [
            f"--node_id={other.id}",
            f"--listen={HOST}:{node.port}",
            f"--peer_listen={HOST}:{node.peer_port}",
            f"--cluster={self.cluster.members}",
            f"--cluster_secret_file={self.cluster.secret_file}",
            f"--data_dir={node.data_dir}",
        ]
        self.refused(flags, "node", str(node.id), node.data_dir, code=1)
        node.start()
        self.cluster.wait_all()

    def test_a_data_directory_of_another_cluster(self):
        node = self.stopped_follower()
        base = free_port_base(1)
        flags = [
            f"--node_id={node.id}",
            f"--listen={HOST}:{base}",
            f"--peer_listen={HOST}:{base + 10000}",
            f"--cluster={node.id}@{HOST}:{base}@{HOST}:{base + 10000}",
            "--shard_id=" + "a" * 40,
            f"--data_dir={node.data_dir}",
        ]
        self.refused(flags, "cluster", node.data_dir, code=1)
        node.start()
        self.cluster.wait_all()

    def test_a_data_directory_that_is_something_else(self):
        with tempfile.TemporaryDirectory() as folder:
            with open(os.path.join(folder, "holiday.jpg"), "w") as file:
                file.write("not ours")
            self.refused(self.single(data_dir=folder), folder, code=1)
            self.assertEqual(os.listdir(folder), ["holiday.jpg"])
            self.refused(self.single(data_dir=os.path.join(folder, "holiday.jpg")), folder, code=1)

    def test_help_and_version_exit_with_zero(self):
        for flag, words in (
            ("--help", ("data_dir", "read_mode")),
            ("-h", ("data_dir", "read_mode")),
            ("--version", ("raftkv", "peer protocol ", " build")),
        ):
            result = run_server(flag)
            self.assertEqual(result.returncode, 0)
            for word in words:
                self.assertIn(word, result.stdout.lower())


def tls_settings(folder):
    """Arguments for CONFIG SET that enable TLS. The first setting is valid only together with the others."""
    pair = Authority(folder).issue("node")
    return ("tls", "allow", "tls-cert-file", pair.cert, "tls-key-file", pair.key, "tls-auth-clients", "no")


def texts_of(client, *names):
    return [client.call("CONFIG", "GET", name)[1].decode() for name in names]


def values_of(client, *names):
    return [int(text) for text in texts_of(client, *names)]


class Settings(ClusterTestCase):
    NODES = 1

    def test_config_set_checks_the_result_of_all_pairs(self):
        with self.cluster.nodes[0].connect() as client, tempfile.TemporaryDirectory() as folder:
            self.assertEqual(client.call("CONFIG", "SET", *tls_settings(folder)), "OK")
            self.assertEqual(texts_of(client, "tls"), ["allow"])
            self.assertEqual(client.call("CONFIG", "SET", "tls-cert-file", "", "tls-key-file", "", "tls", "off"), "OK")
            self.assertEqual(texts_of(client, "tls", "tls-cert-file"), ["off", ""])

    def test_a_refused_config_set_changes_nothing(self):
        with self.cluster.nodes[0].connect() as client:
            names = ("maxclients", "set-max-intset-entries", "tls", "timeout")
            before = texts_of(client, *names)
            for name, value in (("tls", "allow"), ("timeout", "soon")):
                reply = client.call("CONFIG", "SET", "maxclients", "55", name, value, "set-max-intset-entries", "7")
                self.assertIn(f"related to argument '{name}'", reply)
                self.assertEqual(texts_of(client, *names), before)

    def test_config_set_answers_in_the_words_of_redis(self):
        with self.cluster.nodes[0].connect() as client:
            for name, value, reason in (
                ("maxclients", "many", "argument couldn't be parsed into an integer"),
                ("maxclients", "0", "argument must be between 1 and 1000000 inclusive"),
                ("timeout", "-1", "argument must be between 0 and 2147483647 inclusive"),
                ("timeout", "99999999999999999999", "argument couldn't be parsed into an integer"),
                ("busy-reply-threshold", str(2**64 // 1000), "argument must be between 0 and 31536000000 inclusive"),
                ("client-query-buffer-limit", "1tb", "argument must be a memory value"),
                ("client-query-buffer-limit", "1kb", "argument must be between 1048576 and 4294967296 inclusive"),
                ("protected-mode", "maybe", "argument must be 'yes' or 'no'"),
                ("databases", "3", "can't set immutable config"),
            ):
                reply = client.call("CONFIG", "SET", name, value)
                self.assertEqual(
                    reply, f"ERR CONFIG SET failed (possibly related to argument '{name}') - {reason}", (name, value)
                )
            self.assertEqual(client.call("CONFIG", "SET", "client-query-buffer-limit", "64mb", "timeout", "5"), "OK")
            self.assertEqual(
                client.call("CONFIG", "GET", "client-query-buffer-limit"), [b"client-query-buffer-limit", b"67108864"]
            )


class SettingsFile(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = folder.name
        self.path = os.path.join(self.folder, "raftkv.conf")
        self.base = free_port_base(1)

    def write(self, *lines):
        with open(self.path, "w") as file:
            file.write(f"listen = {HOST}:{self.base}\ndata_dir = {self.folder}/data\n" + "\n".join(lines) + "\n")

    def start(self, *flags):
        """Returns the process, and a function that reads its log."""
        log_path = os.path.join(self.folder, "log")
        with open(log_path, "w") as log:
            process = subprocess.Popen(
                [SERVER, f"--config={self.path}", *flags], stderr=log, preexec_fn=die_with_parent
            )
        self.addCleanup(process.kill)

        def said():
            with open(log_path) as log:
                return log.read()

        until(lambda: not port_is_free(self.base), 10, "the server listens")
        return process, said

    def test_a_password_in_the_file_takes_effect(self):
        self.write("requirepass = first")
        os.chmod(self.path, 0o600)
        process, said = self.start()
        with Connection((HOST, self.base)) as client:
            self.assertEqual(client.call("PING"), "NOAUTH Authentication required.")
            self.assertEqual(client.call("AUTH", "first"), "OK")
            self.assertEqual(client.call("CONFIG", "GET", "requirepass"), [b"requirepass", b"(not shown)"])
            self.assertNotIn("world-readable", said())
            self.write("requirepass = second")
            os.chmod(self.path, 0o644)
            process.send_signal(signal.SIGHUP)
            until(lambda: "world-readable; to fix this, run: chmod o-r" in said(), 10, "it warns of the file's mode")
            self.assertTrue(client.call("AUTH", "first").startswith("WRONGPASS"))
            self.assertEqual(client.call("AUTH", "second"), "OK")
        self.assertNotIn("second", said())

    def test_a_node_uses_the_file_and_reloads_it(self):
        self.write("maxclients = 77", "timeout = 100", "maxmemory = 64MiB", "heartbeat_ms = 40")
        process, said = self.start("--timeout=200")
        with Connection((HOST, self.base)) as client:

            def settings():
                return [client.call("CONFIG", "GET", name)[1] for name in ("maxclients", "timeout", "maxmemory")]

            self.assertEqual(settings(), [b"77", b"200", b"67108864"])
            self.write("maxclients = 78", "timeout = 101", "maxmemory = 65MiB", "heartbeat_ms = 41")
            process.send_signal(signal.SIGHUP)
            until(lambda: "maxmemory has changed" in said(), 10, "the file is read again")
            self.assertEqual(settings(), [b"78", b"200", b"68157440"])
            notice = f"heartbeat_ms has changed in {self.path}; the new value takes effect after a restart"
            until(lambda: notice in said(), 10, notice)
            for mistake, words in (("maxclient = 5", "did you mean maxclients"), ("maxclients = 0", "out of range")):
                self.write(mistake)
                process.send_signal(signal.SIGHUP)
                until(lambda words=words: words in said(), 10, "the mistake is named")
                self.assertIn(f"{self.path}:3: ", said())
            self.assertEqual(settings(), [b"78", b"200", b"68157440"])
            self.write("maxclients = 78  # enough", "heartbeat_ms = 41")
            self.assertEqual(client.call("CONFIG", "SET", "maxclients", "79", "maxmemory", "1gb"), "OK")
            self.assertEqual(client.call("CONFIG", "REWRITE"), "OK")
            with open(self.path) as file:
                written = file.read().splitlines()[2:]
            self.assertEqual(written, ["maxclients = 79  # enough", "heartbeat_ms = 41", "maxmemory = 1073741824"])
        process.terminate()
        self.assertEqual(process.wait(timeout=patience(10)), 0)

    def test_config_rewrite_leaves_edited_lines_for_the_next_sighup(self):
        self.write("maxclients = 100")
        process, said = self.start()
        self.write("maxclients = 200", "requirepass = new")
        with Connection((HOST, self.base)) as client:
            self.assertEqual(client.call("CONFIG", "SET", "timeout", "500"), "OK")
            self.assertEqual(client.call("CONFIG", "REWRITE"), "OK")
            process.send_signal(signal.SIGHUP)
            until(lambda: "SIGHUP" in said(), 10, "the file is read again")
            self.assertEqual(client.call("AUTH", "new"), "OK")
            self.assertEqual(values_of(client, "maxclients", "timeout"), [200, 500])

    def test_sighup_names_the_settings_that_still_differ_from_the_file(self):
        self.write("maxclients = 100")
        process, said = self.start()
        with Connection((HOST, self.base)) as client:
            self.assertEqual(client.call("CONFIG", "SET", "maxclients", "50"), "OK")
            process.send_signal(signal.SIGHUP)
            until(lambda: "maxclients remains 50" in said(), 10, "the difference is named")
            client.call("PING")
        self.assertEqual(said().count(" remains "), 1)

    def test_a_refused_file_does_not_claim_that_its_password_counts(self):
        self.write("requirepass = old")
        process, said = self.start()
        self.write("requirepass = new", "maxclients = 0")
        process.send_signal(signal.SIGHUP)
        until(lambda: "out of range" in said(), 10, "the mistake is named")
        with Connection((HOST, self.base)) as client:
            self.assertEqual(client.call("AUTH", "old"), "OK")
        self.assertNotRegex(said(), "now in effect|no longer need a password")

    def test_sighup_refuses_a_file_that_conflicts_with_config_set(self):
        pair = Authority(self.folder).issue("node")
        files = (f"tls_cert_file = {pair.cert}", f"tls_key_file = {pair.key}", "tls_auth_clients = no")
        self.write(*files)
        process, said = self.start()
        with Connection((HOST, self.base)) as client:
            self.assertEqual(client.call("CONFIG", "SET", "tls-key-file", ""), "OK")
            self.write("tls = allow", "maxclients = 77", *files)
            process.send_signal(signal.SIGHUP)
            until(lambda: "was set with CONFIG SET" in said(), 10, "the file is read again")
            self.assertEqual(texts_of(client, "tls", "tls-key-file", "maxclients"), ["off", "", "10000"])
            self.assertRegex(said(), f"{self.path}:3: --tls .*--tls_key_file")
            self.assertEqual(client.call("CONFIG", "SET", "timeout", "5"), "OK")

    def test_config_rewrite_refuses_a_file_that_conflicts_with_the_command_line(self):
        self.write()
        self.start("--tls_key_file=")
        with Connection((HOST, self.base)) as client:
            self.assertEqual(client.call("CONFIG", "SET", *tls_settings(self.folder)), "OK")
            self.assertRegex(client.call("CONFIG", "REWRITE"), "would not start .*--tls_key_file")
        with open(self.path) as file:
            self.assertNotRegex(file.read(), "(?m)^tls")

    def test_an_invalid_line_fails_the_start(self):
        for line, words in (
            ("requirepas_file = /etc/password", "did you mean requirepass_file?"),
            ("maxclients = 0", "out of range"),
            ("--maxclients = 5", "unknown setting"),
            (f"listen = {HOST}:{self.base}", "is already set on line 1"),
        ):
            self.write(line)
            result = run_server(f"--config={self.path}")
            self.assertEqual(result.returncode, os.EX_CONFIG, result)
            self.assertIn(f"raftkv-server: {self.path}:3: ", result.stderr)
            self.assertIn(words, result.stderr)
        self.assertFalse(os.path.exists(os.path.join(self.folder, "data")))


class Shutdown(unittest.TestCase):
    @pytest.mark.timing
    def test_sigterm_stops_a_loaded_node_cleanly_and_soon(self):
        with Cluster(3) as cluster:
            for node in [cluster.followers()[0], cluster.wait_leader()]:
                with node.connect() as connection:
                    connection.pipeline([("SET", f"k{i}", "x" * 100) for i in range(1000)])
                    started = time.monotonic()
                    self.assertEqual(node.terminate(), 0, node.log_tail())
                    self.assertLess(time.monotonic() - started, 3 * TIME_FACTOR)
                node.start()
                cluster.wait_all()
            self.assertEqual(cluster.call("GET", "k999"), b"x" * 100)

    def test_sigint_stops_a_node_cleanly_too(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            node.expected_to_end = True
            node.process.send_signal(signal.SIGINT)
            self.assertEqual(node.process.wait(timeout=patience(10)), 0)

    def test_a_single_node_keeps_its_data_over_a_stop_and_over_a_kill(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            for end in (node.terminate, node.kill):
                self.assertIn(cluster.call("APPEND", "log", "x"), (1, 2))
                end()
                node.start()
                cluster.wait_all()
            self.assertEqual(cluster.call("GET", "log"), b"xx")


@pytest.mark.own_network
class WithoutFlags(unittest.TestCase):
    def test_it_is_a_cluster_of_one_on_port_7001(self):
        with tempfile.TemporaryDirectory() as folder:
            process = subprocess.Popen(
                [SERVER], cwd=folder, stderr=subprocess.DEVNULL, preexec_fn=die_with_parent
            )
            try:
                until(lambda: not port_is_free(7001), 10, "the server listens on 7001")

                def served():
                    with Connection((HOST, 7001)) as connection:
                        return connection.call("SET", "x", "42") == "OK"

                until(served, 10, "it takes writes")
                with Connection((HOST, 7001)) as connection:
                    assert connection.call("GET", "x") == b"42"
                    assert connection.call("CLUSTER", "LEADER")[:2] == [b"127.0.0.1", 7001]
                assert os.listdir(folder) == ["raftkv-data"], os.listdir(folder)
            finally:
                process.terminate()
                code = process.wait(timeout=patience(10))
            assert code == 0, code


class Allocator(unittest.TestCase):
    """server/allocator.cc. Without it the main thread would return memory to the system itself, one call after
    the other."""

    def test_freed_memory_goes_back_on_a_thread_of_its_own(self):
        with Cluster(1) as cluster:
            node = cluster.wait_leader()
            with Connection((HOST, node.port)) as connection:
                if b"mem_allocator:jemalloc" not in connection.call("INFO", "memory"):
                    self.skipTest("not applicable: a sanitizer's allocator")

            def threads():
                folder = f"/proc/{node.process.pid}/task"
                names = []
                for thread in os.listdir(folder):
                    try:
                        with open(f"{folder}/{thread}/comm") as file:
                            names.append(file.read().strip())
                    except (FileNotFoundError, ProcessLookupError):
                        pass  # the thread has ended meanwhile
                return names

            until(lambda: "jemalloc_bg_thd" in threads(), 10, "jemalloc has a thread")
