"""Machines follow docs/operating/production.md: its blocks of code are run as they are written, and this file does what
its prose asks for. Then the service is tried with faults. For usage: scripts/dev/debian.sh --help."""

import contextlib
import json
import re
import secrets
import shutil
import sys
import tempfile
from pathlib import Path

from tests.harness.cluster import until
from tests.harness.pages import blocks_of, commands_in
from tests.harness.sidecar import count_in
from tests.packaging.machine import Machine, make_network

SETTINGS = "etc/raftkv/raftkv.conf"
MAIN_PID = "systemctl show --property=MainPID --value raftkv"


def step(heading):
    print(f"== {heading}", flush=True)
    return blocks_of("production.md", heading)


def expect(text, *parts):
    for part in parts:
        assert part in text, f"{part!r} is not in:\n{text}"


def edit_settings(machine, lines, without=()):
    path = machine.root / SETTINGS
    names = [*re.findall(r"^(\w+) =", lines, re.MULTILINE), *without]
    path.write_text(re.sub(rf"^({'|'.join(names)}) =.*\n", "", path.read_text(), flags=re.MULTILINE) + lines)


class Trial:
    def __init__(self, base, packages, home):
        self.base, self.packages, self.home = base, packages, home
        self.made = []
        self.nodes = []
        self.passwords = {}
        self.written = 0

    def new_machine(self, name, address):
        machine = Machine(name, address, self.base, self.home)
        self.made.append(machine)
        for package in Path(self.packages).glob("*.deb"):
            shutil.copy(package, machine.root / "root")
        return machine.boot()

    def install(self, machines):
        install, _build = step("Install")
        for machine in machines:
            machine.shell(install, typed="y\n")
            expect(machine.try_shell("systemctl is-active raftkv")[1], "inactive")
            expect(machine.try_shell("systemctl is-enabled raftkv")[1], "disabled")

    def give_files(self, machines):
        make, install = step("Secrets and certificates")
        made = self.nodes[0].root / "root/raftkv-setup"
        if not made.exists():
            self.nodes[0].shell(make)
        for machine in machines:
            shutil.copytree(made / machine.address, machine.root / "root/raftkv-files")
            machine.shell(install)

    def configure(self):
        lines, check = step("Settings")
        for number, node in enumerate(self.nodes, 1):
            edit_settings(node, lines.replace("node_id = 2", f"node_id = {number}").replace("10.0.0.2", node.address))
            expect(node.shell(check), "valid")

    def close_ports(self, machines):
        (rules,) = step("Firewall")
        for machine in machines:
            with open(machine.root / "etc/nftables.conf", "a") as file:
                file.write(rules)
            machine.shell("systemctl enable --now nftables")

    def start(self):
        start, session = step("Start")
        for node in self.nodes:
            node.shell(start)
        self.wait_well()
        expect(self.nodes[1].shell(commands_in(session)), "3 of 3 nodes are reachable", "OK\n")
        until(lambda: "3 of 3 nodes are reachable" in self.nodes[0].shell("systemctl status raftkv"), 30, "systemd has the status", 0.5)

    def add_users(self):
        log_in, profile, session = step("Users")
        (users,) = blocks_of("security.md", "Recommended users")
        self.passwords = {name: secrets.token_hex(32) for name in re.findall(r"SETUSER (\w+) on", users)}
        users = re.sub(r"(SETUSER (\w+) on >)PASSWORD", lambda found: found[1] + self.passwords[found[2]], users)
        assert self.nodes[0].shell(log_in, typed=users).split() == ["OK"] * users.count("\n")
        for node in self.nodes:
            self.log_in(node, profile)
        expect(self.nodes[0].shell(commands_in(session).replace("PASSWORD", self.passwords["app"])), "OK\n")
        expect(self.nodes[0].try_shell("unset RAFTKV_USER RAFTKV_PASSWORD; raftkv-cli get k")[1], "WRONGPASS")
        expect(self.nodes[0].try_shell("redis-cli -h 10.0.0.2 PING")[1], "TLS")

    def log_in(self, machine, profile):
        (machine.root / "root/admin.password").write_text(self.passwords["admin"])
        machine.profile = profile

    def wait_well(self):
        def well():
            code, said = self.nodes[0].try_shell("raftkv-cli doctor")
            return code == 0 and "3 of 3 nodes are reachable" in said

        until(well, 120, "the doctor is content", 0.5)

    def write_and_check(self, node):
        """Writes one more key, and reads all that were acknowledged."""
        self.written += 1
        node.shell(f"raftkv-cli put key{self.written} value --timeout_ms 60000")
        read = node.shell(f"for i in $(seq {self.written}); do raftkv-cli get key$i --timeout_ms 60000; done")
        assert read.split() == ["value"] * self.written, read

    def back_up(self):
        machine = self.new_machine("archive", "10.0.0.9")
        self.install([machine])
        announce, commands = step("Backup and restore")
        self.nodes[0].shell(announce)
        expect(self.nodes[0].try_shell("raftkv-cli doctor")[1], "Nothing can be restored")
        shutil.copy(self.nodes[0].root / "etc/raftkv/ca.crt", machine.root / "root")
        (machine.root / "root/backup.password").write_text(self.passwords["backup"])
        machine.shell("install -m 0640 -g raftkv ca.crt backup.password /etc/raftkv")
        # The file has the addresses of this example, so there is nothing to edit.
        _edit, start, look, verify = commands.splitlines()
        machine.shell(start)
        until(lambda: "covers    " in machine.try_shell(look)[1], 120, "the archive has a snapshot", 0.5)
        machine.shell(verify + "\nsystemctl is-active raftkv-backup-verify.timer")
        expect(machine.shell("journalctl -u raftkv-backup-verify"), "matches the cluster's")
        self.wait_well()
        return machine

    @contextlib.contextmanager
    def counting_through_sidecar(self, machine):
        """An application on this machine must not notice what happens to the nodes meanwhile."""
        print("== the sidecar proxy", flush=True)
        expect(machine.try_shell("systemctl is-enabled raftkv-proxy")[1], "disabled")
        (machine.root / "root/proxy.password").write_text(self.passwords["app"])
        machine.shell(*blocks_of("../using/sidecar.md", "With systemd"))
        until(lambda: "Ready to accept" in machine.shell("journalctl -u raftkv-proxy"), 60, "the proxy is ready", 0.5)
        client = f"env REDISCLI_AUTH={self.passwords['app']} redis-cli -p 6400 --user app"
        machine.shell(f"touch counted; systemd-run --unit=counter -p StandardOutput=append:/root/counted {client} -r -1 -i 0.1 INCR app:counter")
        printed = (machine.root / "root/counted").read_text
        until(lambda: count_in(printed()), 60, "the application counts")
        yield
        goal = count_in(printed()) + 3
        until(lambda: count_in(printed()) >= goal, 60, "the application continues")
        machine.shell(f"systemctl stop counter; {client} DEL app:counter; systemctl stop raftkv-proxy")
        assert machine.shell("systemctl show --property=Result --value raftkv-proxy") == "success\n"

    def check_archive(self, machine, shards=1):
        print("== the archive has all writes", flush=True)
        restore = "rm -f dump*.rdb; raftkv-cli restore /var/lib/raftkv-backup --out dump.rdb"
        keys = self.written + 2  # and the greetings of the page

        def is_complete():
            counts = [int(count) for count in re.findall(r"keys=(\d+) ", machine.try_shell(restore)[1])]
            return (len(counts), sum(counts)) == (shards, keys)

        until(is_complete, 120, f"a restore has {keys} keys", 1)

    def try_reload_and_journal(self):
        print("== a wrong setting", flush=True)
        node = self.nodes[0]
        pid = node.shell(MAIN_PID)
        edit_settings(node, "maxclient = 5000\n")
        assert node.try_shell("systemctl reload raftkv")[0] != 0
        until(lambda: "did you mean maxclients" in node.shell("journalctl -u raftkv -p err"), 30, "the journal has the error", 0.5)
        assert "is running release" not in node.shell("journalctl -u raftkv -p warning")
        until(lambda: "could not reload" in self.nodes[1].try_shell("raftkv-cli doctor")[1], 30, "the doctor knows", 0.5)
        assert node.shell(MAIN_PID) == pid
        assert node.try_shell("systemctl restart raftkv")[0] != 0
        edit_settings(node, "maxclients = 5000\nlog_format = json\n", without=["maxclient"])
        node.shell("systemctl start raftkv && systemctl reload raftkv")
        self.wait_well()
        lines = node.shell(f"journalctl -o cat _PID=$({MAIN_PID})").splitlines()
        assert any("is running release" in json.loads(line)["message"] for line in lines), lines

    def try_watchdog(self):
        print("== a node that hangs", flush=True)
        node = self.nodes[1]
        pid = node.shell(MAIN_PID)
        node.shell(f"kill -STOP {pid}")
        self.write_and_check(self.nodes[0])
        until(lambda: node.shell(MAIN_PID) not in (pid, "0\n"), 120, "systemd restarts the node", 2)
        expect(node.shell("journalctl -u raftkv"), "Watchdog timeout")
        self.wait_well()
        assert self.nodes[2].shell("systemctl show --property=NRestarts --value raftkv") == "0\n"

    def try_power_cut(self):
        print("== the leader's machine loses its power", flush=True)
        self.nodes[0].shell("raftkv-cli transfer --to 2")
        self.write_and_check(self.nodes[0])
        self.nodes[1].cut_power()
        self.write_and_check(self.nodes[0])
        self.nodes[1].boot()
        self.wait_well()

    def upgrade(self):
        (restart,) = step("Upgrade")
        for node in self.nodes:
            pid = node.shell(MAIN_PID)
            node.shell("dpkg --install raftkv_*.deb raftkv-cli_*.deb")
            assert node.shell(MAIN_PID) == pid, "the package has restarted the node"
        for node in self.nodes:
            # The page says to go on when the doctor is content, which may take a moment longer.
            expect(node.try_shell(restart)[1], "ok\n")
            self.wait_well()
            self.write_and_check(node)

    def replace_machine(self):
        self.nodes[0].shell("raftkv-cli transfer --to 3")
        self.write_and_check(self.nodes[0])
        lost = self.nodes[2]
        lost.cut_power()
        self.write_and_check(self.nodes[0])
        new = self.nodes[2] = self.new_machine("m4", lost.address)
        self.install([new])
        self.give_files([new])
        self.close_ports([new])
        self.log_in(new, lost.profile)
        lines, session = step("Replace a machine")
        shard_id = re.search(r"shard ID: (\w+)", self.nodes[0].shell("raftkv-cli members list"))[1]
        edit_settings(new, lines.replace("SHARD_ID", shard_id), without=["cluster"])
        new.shell("systemctl enable --now raftkv")
        expect(self.nodes[0].shell(commands_in(session)), "node 4 has replaced node 3 as a voter")
        self.wait_well()
        self.write_and_check(new)

    def add_shard(self, archive):
        """On the machines of shard 1, whose settings it copies."""
        settings, start, session = step("Adding shards")
        for node in self.nodes:
            rules = node.root / "etc/nftables.conf"
            rules.write_text(rules.read_text().replace(" 17001 ", " { 17001, 17002 } ").replace(" 7001,", " 7001, 7002,"))
            node.shell(settings + "systemctl reload nftables\n" + start)
        expect(self.nodes[0].shell(commands_in(session)), "Shard 2 is serving")
        shards = json.loads(self.nodes[0].shell("raftkv-cli shards --json"))["shards"]
        assert [(shard["slot_count"], shard["keys"] > 0) for shard in shards] == [(8192, True)] * 2, shards
        self.nodes[1].cut_power()
        self.write_and_check(self.nodes[0])
        self.nodes[1].boot()
        self.wait_well()
        for node in self.nodes:
            node.shell("systemctl reload raftkv@2; test -S /run/raftkv-shard-2/raftkv.sock; test -s /var/lib/raftkv-shard-2/IDENTITY")
        self.write_and_check(self.nodes[1])
        self.check_archive(archive, shards=2)
        archive.shell("systemctl start raftkv-backup-verify")
        # As on a machine that has only this shard.
        hidden = "mount -t tmpfs none /var/lib && raftkv-cli status"
        expect(self.nodes[0].shell(f"unshare --mount sh -c 'mount --bind /dev/null /{SETTINGS} && {hidden}'"), "10.0.0.1:7002")
        self.nodes[0].shell("raftkv-cli shards remove 2")

    def purge(self):
        print("== the package is purged", flush=True)
        node = self.nodes[1]
        expect(node.shell("apt-get purge --yes raftkv"), "are kept")
        assert node.shell(MAIN_PID) == "0\n"
        expect(node.try_shell("systemctl is-active raftkv@2")[1], "inactive")
        assert "raftkv@" not in node.shell("ls /etc/systemd/system/multi-user.target.wants")
        node.shell("test -s /var/lib/raftkv/IDENTITY; test -s /var/lib/raftkv-shard-2/IDENTITY")
        self.write_and_check(self.nodes[0])

    def run(self):
        self.nodes = [self.new_machine(f"m{number}", f"10.0.0.{number}") for number in (1, 2, 3)]
        self.install(self.nodes)
        self.give_files(self.nodes)
        self.configure()
        self.close_ports(self.nodes)
        self.start()
        self.add_users()
        archive = self.back_up()
        self.try_reload_and_journal()
        with self.counting_through_sidecar(archive):
            self.try_watchdog()
            self.try_power_cut()
            self.upgrade()
        self.add_shard(archive)
        self.replace_machine()
        self.purge()
        self.check_archive(archive)

    def show_journals(self):
        for machine in self.made:
            if machine.init:
                print(f"--- {machine.name}\n{machine.try_shell('journalctl -n 25; raftkv-cli doctor')[1]}", file=sys.stderr)


def main(base, packages):
    make_network()
    with tempfile.TemporaryDirectory(prefix="raftkv-") as home:
        trial = Trial(base, packages, home)
        try:
            trial.run()
        except Exception:
            trial.show_journals()
            raise
        finally:
            for machine in trial.made:
                machine.discard()


if __name__ == "__main__":
    main(*sys.argv[1:])
