"""Runs the tarball as an unprivileged user, in a root that has nothing else but BusyBox and bash.

    unshare --fork --pid --net --mount python3 -m tests.packaging.tarball TARBALL

Needs root, and the packages busybox-static and bash-static."""

import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import unittest
from pathlib import Path

from tests.harness.certificates import Authority

NOBODY = 65534
HOME = "/home/raftkv"
DNS_NAME = "kv3.example"


def serve_dns(server):
    """Answers an A query for DNS_NAME with 127.0.0.3, and each other query with no record."""
    wanted = b"".join(bytes([len(label)]) + label.encode() for label in DNS_NAME.split(".")) + b"\0\0\1\0\1"
    record = b"\xc0\x0c\0\1\0\1\0\0\0\x3c\0\4" + socket.inet_aton("127.0.0.3")
    while True:
        query, client = server.recvfrom(512)
        question = query[12 : query.index(b"\0", 12) + 5]
        answers = int(question == wanted)
        server.sendto(query[:2] + b"\x81\x80\0\1\0" + bytes([answers]) + b"\0\0\0\0" + question + answers * record, client)


class Tarball(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        assert os.getpid() == 1, "needs its own namespaces; see the top of this file"
        root = cls.root = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        root.chmod(0o755)
        cls.home = root / HOME[1:]
        for folder in ("bin", "usr", "dev", "etc", "proc", "tmp", HOME[1:]):
            (root / folder).mkdir(parents=True)
        (root / "tmp").chmod(0o1777)
        (root / "usr/bin").symlink_to("/bin")
        shutil.copy("/bin/busybox", root / "bin")
        shutil.copy("/bin/bash-static", root / "bin/bash")
        subprocess.run(["chroot", root, "/bin/busybox", "--install", "-s", "/bin"], check=True)
        for folder, source in (("proc", ["-t", "proc", "proc"]), ("dev", ["--bind", "/dev"])):
            subprocess.run(["mount", *source, root / folder], check=True)
            cls.addClassCleanup(subprocess.run, ["umount", "--lazy", root / folder], check=True)
        subprocess.run(["/bin/busybox", "ip", "link", "set", "lo", "up"], check=True)
        subprocess.run(["tar", "-C", cls.home, "--strip-components=1", "-xf", TARBALL], check=True)

    def shell(self, script):
        subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", self.home], check=True)
        command = [shutil.which("chroot"), f"--userspec={NOBODY}:{NOBODY}", self.root, "bash", "-ec", f"cd {HOME}\n{script}"]
        done = subprocess.run(command, env={"PATH": "/bin"}, capture_output=True, text=True, timeout=180)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        # The scripts survive a missing option of a tool, but then do without its result.
        self.assertNotRegex(done.stderr, "BusyBox|not found")
        return done.stdout

    def test_the_commands_of_its_readme_work_and_the_data_stays(self):
        commands = re.search(r"```\n(.*?)```", (self.home / "README.md").read_text(), re.S)[1]
        output = self.shell(commands)
        self.assertRegex(output, r"(?s)5 of 5 members up.*\nhello\n.*Stopped 5 node")
        self.assertIn("\nhello\n", self.shell(re.sub(".* put .*\n", "", commands)))

    def test_a_backup_in_a_directory_becomes_a_new_cluster(self):
        output = self.shell(
            """scripts/start_cluster.sh --nodes 3 --dir old
            bin/raftkv-cli put saved yes
            bin/raftkv-cli backup --to archive
            scripts/stop_cluster.sh --dir old
            bin/raftkv-cli restore archive --out dump.rdb
            scripts/start_cluster.sh --nodes 3 --dir new -- --import_rdb=$PWD/dump.rdb
            echo "restored: $(bin/raftkv-cli get saved)"
            scripts/stop_cluster.sh --dir new"""
        )
        self.assertIn("restored: yes", output)

    def test_nodes_and_clients_use_tls_and_host_names(self):
        (self.root / "etc/hosts").write_text("127.0.0.1 kv1\n127.0.0.2 kv2\n")
        (self.root / "etc/resolv.conf").write_text("nameserver 127.0.0.53\n")
        (self.root / "etc/nsswitch.conf").write_text("hosts: resolve [UNAVAIL=return] files dns\n")
        dns = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        dns.bind(("127.0.0.53", 53))
        threading.Thread(target=serve_dns, args=(dns,), daemon=True).start()
        authority = Authority(self.home)
        authority.issue("node", hosts=f"DNS:kv1,DNS:kv2,DNS:{DNS_NAME}")
        # The client trusts the system's authorities, which are where Fedora has them.
        (self.root / "etc/pki/tls/certs").mkdir(parents=True)
        shutil.copy(authority.cert, self.root / "etc/pki/tls/certs/ca-bundle.crt")
        output = self.shell(
            f"""(umask 077 && head -c 32 /dev/urandom | base64 >secret)
            trap 'kill $(jobs -p); wait' EXIT
            for id in 1 2 3; do
              bin/raftkv-server --node_id=$id --data_dir=tls-$id --cluster_secret_file=secret --tls=require \\
                --cluster=1@kv1:7101@kv1:17101,2@kv2:7102@kv2:17102,3@{DNS_NAME}:7103@{DNS_NAME}:17103 \\
                --tls_cert_file=authority/node.crt --tls_key_file=authority/node.key --tls_auth_clients=no \\
                --protected_mode=false &
            done
            export RAFTKV_NODES=rediss://{DNS_NAME}:7103
            bin/raftkv-cli put encrypted yes --timeout_ms 60000
            echo "read: $(bin/raftkv-cli get encrypted)"
            """
        )
        self.assertIn("read: yes", output)

    def test_no_name_service_module_of_the_host_is_loaded(self):
        (self.root / "etc/hosts").write_text("127.0.0.1 kv1\n")
        (self.root / "etc/nsswitch.conf").write_text("passwd: foreign\ngroup: foreign\nhosts: foreign\n")
        # A process that opens a FIFO without a writer hangs.
        (self.root / "lib").mkdir()
        self.addCleanup(shutil.rmtree, self.root / "lib")
        os.mkfifo(self.root / "lib/libnss_foreign.so.2")

        def run(program, *arguments):
            """Without a shell, which would look up the user itself."""
            command = [f"{HOME}/bin/{program}", *arguments]
            return subprocess.run(command, env={}, preexec_fn=lambda: os.chroot(self.root), capture_output=True, text=True, timeout=20)

        self.assertEqual(run("raftkv-server", "--version").returncode, 0)
        self.assertIn("refused", run("raftkv-cli", "get", "k", "--nodes", "kv1:7101", "--timeout_ms", "200").stderr)

    def test_it_has_the_licence_and_the_version_of_each_library(self):
        listed = [line.split()[0] for line in (self.home / "licenses/PACKAGES").read_text().splitlines()]
        self.assertLessEqual({"libc6-dev", "libssl-dev", "librocksdb-dev", "libisal-dev", "libfmt-dev", "liblzf-dev"}, set(listed))
        for package in listed:
            self.assertRegex((self.home / f"licenses/{package}.txt").read_text(), "(?i)copyright|public domain")


if __name__ == "__main__":
    TARBALL = sys.argv.pop(1)
    unittest.main(verbosity=2)
