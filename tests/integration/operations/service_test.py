"""A node as a service: its notifications to systemd, its log, and the tools on its machine. This file plays systemd;
scripts/dev/debian.sh has the real one."""

import datetime
import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import pytest

from tests.harness.certificates import Authority
from tests.harness.cluster import BUILD_DIR, CLI, HOST, ROOT, SERVER, die_with_parent, free_port_base, patience, until
from tests.harness.wire import Connection

CLEAN = {name: value for name, value in os.environ.items() if not re.match("RAFTKV_|REDISCLI_|WATCHDOG_|JOURNAL_", name)}


def run(*command, **variables):
    return subprocess.run(command, env={**CLEAN, **variables}, capture_output=True, text=True, timeout=patience(90))


class WithFolder(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)


class Service(WithFolder):
    def setUp(self):
        super().setUp()
        self.port = free_port_base(1)
        self.settings = self.folder / "raftkv.conf"
        self.log = self.folder / "log"
        self.systemd = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        self.systemd.bind(str(self.folder / "notify"))
        self.systemd.settimeout(patience(30))

    def write(self, *lines):
        self.settings.write_text(f"listen = {HOST}:{self.port}\ndata_dir = {self.folder}/data\n" + "\n".join(lines) + "\n")

    def start(self, journal=False, **variables):
        with open(self.log, "w") as log:
            if journal:
                variables["JOURNAL_STREAM"] = f"{self.log.stat().st_dev}:{self.log.stat().st_ino}"
            variables.update(NOTIFY_SOCKET=self.systemd.getsockname(), RUNTIME_DIRECTORY=str(self.folder))
            self.process = subprocess.Popen(
                [SERVER, f"--config={self.settings}"], env={**CLEAN, **variables}, stderr=log, preexec_fn=die_with_parent
            )
        self.addCleanup(self.process.wait)
        self.addCleanup(self.process.kill)

    def hear(self, beginning):
        """Returns the messages up to the first that begins so."""
        heard = []

        def came():
            heard.append(self.systemd.recv(4096).decode())
            return heard[-1].startswith(beginning)

        until(came, 30, f"systemd hears {beginning}", pause=0)
        return heard

    def start_and_serve(self, **more):
        self.start(**more)
        self.hear("STATUS=All is well")

    def is_silent_for(self, seconds):
        self.systemd.settimeout(seconds)
        try:
            self.systemd.recv(4096)
        except (TimeoutError, BlockingIOError):
            return True
        finally:
            self.systemd.settimeout(patience(30))
        return False

    def call(self, *command):
        with Connection((HOST, self.port), patience(30)) as client:
            return client.call(*command)

    def reload(self):
        return run(os.path.join(ROOT, "packaging/reload.sh"), str(self.process.pid), RUNTIME_DIRECTORY=str(self.folder))

    def cli(self, *args, **variables):
        return run(CLI, *args, RAFTKV_CONFIG=str(self.settings), **variables)

    def test_it_is_ready_without_a_quorum_and_says_what_is_missing(self):
        (self.folder / "secret").write_text("s" * 32)
        members = f"1@{HOST}:{self.port}@{HOST}:{self.port + 10000},2@{HOST}:1@{HOST}:2"
        self.write(f"cluster = {members}", f"cluster_secret_file = {self.folder}/secret")
        self.start()
        self.assertEqual(self.hear("READY=1"), ["READY=1"])
        self.assertEqual(self.call("PING"), "PONG")
        self.assertIn("n2", self.hear("STATUS=")[-1])
        self.process.terminate()
        self.hear("STOPPING=1")
        self.assertEqual(self.process.wait(timeout=patience(30)), 0)

    def test_a_start_that_fails_is_never_ready(self):
        self.write("log_format = json")
        (self.folder / "data").write_text("not a directory")
        self.start()
        self.assertEqual(self.process.wait(timeout=patience(30)), 1)
        self.assertTrue(self.is_silent_for(0))
        last = json.loads(self.log.read_text().splitlines()[-1])
        self.assertEqual(last["level"], "error")
        self.assertIn(f"{self.folder}/data", last["message"])

    def test_the_watchdog_is_fed_unless_the_main_thread_hangs(self):
        password = self.folder / "password"
        password.write_text("sesame")
        self.write(f"requirepass_file = {password}")
        self.start(WATCHDOG_USEC="200000")
        self.hear("READY=1")
        for _ in range(3):
            self.hear("WATCHDOG=1")
        # At SIGHUP the main thread opens this file, and blocks until there is a writer.
        password.unlink()
        os.mkfifo(password)
        self.process.send_signal(signal.SIGHUP)
        until(lambda: self.is_silent_for(1), 30, "the pings end", pause=0)
        password.write_text("sesame")
        self.hear("WATCHDOG=1")

    def test_the_watchdog_of_another_process_is_not_fed(self):
        self.write()
        self.start(WATCHDOG_USEC="200000", WATCHDOG_PID="1")
        self.assertNotIn("WATCHDOG=1", self.hear("STATUS="))

    def test_a_reload_returns_its_outcome(self):
        self.write()
        self.start_and_serve()
        self.write("maxclients = 77")
        self.assertEqual(self.reload().returncode, 0)
        self.assertEqual(self.call("CONFIG", "GET", "maxclients")[1], b"77")

        self.write("requirepass sesame")
        refused = self.reload()
        self.assertEqual(refused.returncode, 1)
        self.assertIn(f"{self.settings}:3: ", refused.stderr)
        nodes = ("--nodes", f"{HOST}:{self.port}")
        self.assertIn(f"{self.settings}:3: ", self.cli("events", *nodes).stdout)
        until(lambda: "n1 could not reload" in self.cli("doctor", *nodes).stdout, 30, "the doctor reports it")
        self.assertNotIn("sesame", self.log.read_text())

        self.write()
        self.assertEqual(self.reload().returncode, 0)
        until(lambda: "reload" not in self.cli("doctor", *nodes).stdout, 30, "the finding ends")

    def test_a_reload_fails_without_its_passwords(self):
        (self.folder / "password").write_text("sesame")
        self.write(f"requirepass_file = {self.folder}/password")
        self.start()
        self.hear("READY=1")
        (self.folder / "password").unlink()
        refused = self.reload()
        self.assertEqual(refused.returncode, 1)
        self.assertIn("The previous passwords remain in effect", refused.stderr)

    @pytest.mark.quick
    def test_check_config_reads_the_files_and_touches_nothing(self):
        self.enterContext(socket.create_server((HOST, self.port)))
        for line, code, words in (
            ("maxclients = 5", 0, "valid"),
            ("maxclient = 5", os.EX_CONFIG, f"{self.settings}:3: "),
            (f"requirepass_file = {self.folder}/none", os.EX_CONFIG, "No such file"),
            (f"tls = require\ntls_auth_clients = no\ntls_cert_file = {SERVER}.crt\ntls_key_file = k", os.EX_CONFIG, ".crt"),
        ):
            self.write(line)
            checked = run(SERVER, f"--config={self.settings}", "--check-config")
            self.assertEqual(checked.returncode, code, checked)
            self.assertIn(words, checked.stderr if code else checked.stdout)
        self.assertFalse((self.folder / "data").exists())

    def log_warning(self, **more):
        """Returns the lines of the log, after a script has written a hostile one."""
        self.start_and_serve(**more)
        self.call("EVAL", r"redis.log(redis.LOG_WARNING, 'a\n<0>\"b\255')", "0")
        until(lambda: re.search(b"script: a.*\n", self.log.read_bytes()), 20, "the log's thread has written the line")
        return self.log.read_text(errors="replace").splitlines()

    def test_the_journal_gets_priorities(self):
        self.write()
        lines = self.log_warning(journal=True)
        self.assertIn(r'<4>script: a\x0a<0>"b\xff', lines)
        self.assertTrue(any(line.startswith("<6>This node is running release") for line in lines), lines)
        self.assertEqual([line for line in lines if not re.match("<[346]>", line)], [])

    def test_each_line_is_json_on_request(self):
        self.write("log_format = json")
        # The variable is inherited, but this stderr is not the journal.
        entries = [json.loads(line) for line in self.log_warning(JOURNAL_STREAM="1:1", TZ="EST5")]
        (entry,) = [entry for entry in entries if entry["message"] == 'script: a\n<0>"b\ufffd']
        self.assertEqual(entry["level"], "warning")
        self.assertRegex(entry["source"], r"^\w+\.cc:\d+$")
        age = datetime.datetime.now(datetime.UTC) - datetime.datetime.fromisoformat(entry["time"])
        self.assertLess(abs(age), datetime.timedelta(hours=1))

    def test_the_cli_finds_address_password_and_tls_in_the_settings(self):
        authority = Authority(self.folder)
        (self.folder / "password").write_text("sesame\n")
        tls = (flag.removeprefix("--") for flag in authority.server_flags(authority.issue("node")))
        self.write(f"requirepass_file = {self.folder}/password", *tls)
        self.start_and_serve()
        self.assertEqual(self.cli("put", "k", "v").stdout, "OK\n")
        self.assertIn("WRONGPASS", self.cli("get", "k", RAFTKV_PASSWORD="mine").stderr)
        # The node's password does not go to addresses from elsewhere.
        files = authority.issue("client")
        elsewhere = dict(RAFTKV_CACERT=authority.cert, RAFTKV_CERT=files.cert, RAFTKV_KEY=files.key)
        self.assertIn("NOAUTH", self.cli("get", "k", RAFTKV_NODES=f"{HOST}:{self.port}", **elsewhere).stderr)

    def test_a_named_node_reports_after_its_restart_and_the_cli_dials_the_announced_host(self):
        authority = Authority(self.folder)
        (self.folder / "secret").write_text("s" * 32)
        tls = (flag.removeprefix("--") for flag in authority.server_flags(authority.issue("node", hosts="DNS:localhost")))
        self.write(
            "node_name = kv",
            "announce = localhost",
            f"peers = localhost:{self.port + 10000}",
            f"bootstrap = {self.folder}/data/.bootstrap",
            f"cluster_secret_file = {self.folder}/secret",
            *tls,
        )
        (self.folder / "data").mkdir()
        (self.folder / "data/.bootstrap").touch()
        self.start_and_serve()
        put = self.cli("put", "k", "v")
        self.assertEqual(put.stdout, "OK\n", put.stderr)

    def test_the_cli_works_before_the_files_in_the_settings_exist(self):
        self.settings.write_text(Path(ROOT, "packaging/raftkv.conf").read_text().replace("/etc/raftkv", str(self.folder)))
        self.assertIn("absent.rdb", self.cli("import", self.folder / "absent.rdb").stderr)

    def test_the_cli_knows_the_other_nodes_if_its_own_is_down(self):
        self.write("node_id = 2", f"cluster = 1@{HOST}:1@{HOST}:3,2@{HOST}:2@{HOST}:4")
        status = self.cli("status")
        self.assertEqual(re.findall(rf"^\? +{HOST}:(\d)", status.stdout, re.MULTILINE), ["2", "1"], status)
        self.assertIn("no node is reachable", status.stdout)


class Manuals(WithFolder):
    def setUp(self):
        super().setUp()
        made = run(sys.executable, "-B", os.path.join(ROOT, "packaging/manuals.py"), BUILD_DIR, self.folder)
        self.assertEqual(made.returncode, 0, made.stderr)

    def completed(self, program, *words):
        function = "_" + program.replace("-", "_")
        script = f'. "$0"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); {function}; echo "${{COMPREPLY[*]}}"'
        return run("bash", "-c", script, self.folder / program, program, *words).stdout.split()

    def test_they_have_the_settings_and_commands(self):
        for name, parts in (
            ("raftkv-server.1", (".SH \\&EXAMPLES", ".SH \\&PORTS", ".SH \\&SNAPSHOTS", r"\-\-log_format=text")),
            ("raftkv-cli.1", (".SH \\&EXAMPLES", "RAFTKV_NODES", ".SS members replace", r"\-\-new_id ID")),
            ("raftkv.conf.5", (r"\fBrequirepass\fR", "Default: 10000.")),
        ):
            for part in parts:
                self.assertIn(part, (self.folder / name).read_text(), name)

    def test_bash_completes_commands_and_flags(self):
        self.assertEqual(self.completed("raftkv-cli", "doc"), ["doctor"])
        self.assertEqual(self.completed("raftkv-cli", "members", "re"), ["remove", "replace"])
        self.assertEqual(self.completed("raftkv-cli", "members", "replace", "--id", "3", "--ne"), ["--new_id"])
        self.assertEqual(self.completed("raftkv-cli", "backup", "l"), ["list"])
        self.assertEqual(self.completed("raftkv-cli", "backup", "--fol"), ["--follow"])
        self.assertEqual(self.completed("raftkv-server", "--log_f"), ["--log_format="])
