"""Machines with a real systemd: containers of systemd-nspawn on overlays of one Debian, joined by a bridge. The caller
must be root, in mount, network and process namespaces of its own."""

import contextlib
import os
import signal
import subprocess
from pathlib import Path

from tests.harness.cluster import until


def run(*command):
    subprocess.run([str(word) for word in command], check=True, timeout=60)


def make_network():
    run("mount", "-t", "tmpfs", "none", "/run")  # ip and systemd-nspawn leave files there
    run("ip", "link", "add", "switch", "up", "type", "bridge")


def own_control_groups():
    """The groups of this process in the hierarchies that systemd manages."""
    of_controllers = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    if os.path.exists("/sys/fs/cgroup/cgroup.controllers"):
        return [Path("/sys/fs/cgroup" + of_controllers[""])]
    return [Path("/sys/fs/cgroup/systemd" + of_controllers["name=systemd"]), Path("/sys/fs/cgroup/unified" + of_controllers[""])]


class Machine:
    def __init__(self, name, address, base, home):
        self.name, self.address = name, address
        self.home = Path(home, name)
        self.root = self.home / "root"
        self.groups = [group / f"{Path(home).name}-{name}" for group in own_control_groups()]
        self.profile = ""  # lines that each shell runs first
        self.nspawn = self.init = None
        for folder in ("root", "upper", "work"):
            (self.home / folder).mkdir(parents=True)
        run("mount", "-t", "overlay", "none", self.root, "-o", f"lowerdir={base},upperdir={self.home}/upper,workdir={self.home}/work")
        (self.root / "etc/machine-id").write_text(os.urandom(16).hex() + "\n")
        run("ip", "netns", "add", name)
        run("ip", "link", "add", name, "up", "master", "switch", "type", "veth", "peer", "name", "eth0", "netns", name)
        run("ip", "-n", name, "address", "add", f"{address}/24", "dev", "eth0")

    def boot(self):
        def enter_groups():
            for group in self.groups:
                group.mkdir()
                (group / "cgroup.procs").write_text("0")

        run("ip", "-n", self.name, "link", "set", "eth0", "up")
        files = os.sysconf("SC_OPEN_MAX")
        self.nspawn = subprocess.Popen(
            [
                *("systemd-nspawn", "--quiet", "--boot", f"--directory={self.root}", f"--machine={self.name}"),
                *("--register=no", "--keep-unit", "--resolv-conf=off", "--link-journal=no", "--console=passive"),
                *("--capability=CAP_NET_ADMIN", f"--rlimit=RLIMIT_NOFILE={files}"),
                f"--network-namespace-path=/run/netns/{self.name}",
            ],
            stdout=subprocess.DEVNULL,  # the machine's console
            preexec_fn=enter_groups,
        )
        self.init = until(self._find_init, 120, f"{self.name} runs systemd")
        until(lambda: self.try_shell("systemctl is-system-running")[1].strip() in ("running", "degraded"), 120, "it is up", 0.5)
        return self

    def _find_init(self):
        assert self.nspawn.poll() is None, f"systemd-nspawn has exited with {self.nspawn.returncode}"
        for child in Path(f"/proc/{self.nspawn.pid}/task/{self.nspawn.pid}/children").read_text().split():
            with contextlib.suppress(OSError):
                if Path(f"/proc/{child}/comm").read_text() == "systemd\n":
                    return int(child)
        return None

    def cut_power(self):
        """The others see no end of their connections, only silence."""
        if self.nspawn is None:
            return
        run("ip", "-n", self.name, "link", "set", "eth0", "down")
        os.kill(self.init or self.nspawn.pid, signal.SIGKILL)
        self.nspawn.wait(timeout=60)
        self.nspawn = self.init = None
        for group in self.groups:
            for folder, _, _ in os.walk(group, topdown=False):
                os.rmdir(folder)

    def discard(self):
        self.cut_power()
        run("umount", self.root)

    def try_shell(self, lines, typed=""):
        """Runs lines as root in its home, up to the first that fails. Returns the exit code and the output."""
        done = subprocess.run(
            ["nsenter", f"--target={self.init}", "--all", "bash", "-ec", f"cd\n{self.profile}\n{lines}"],
            env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "DEBIAN_FRONTEND": "noninteractive"},
            input=typed,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=600,
        )
        return done.returncode, done.stdout

    def shell(self, lines, typed=""):
        code, output = self.try_shell(lines, typed)
        assert code == 0, f"on {self.name}, exit code {code}:\n{lines}\n---\n{output}"
        return output
