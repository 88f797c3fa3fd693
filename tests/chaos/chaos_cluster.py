"""The cluster under test: real servers. Their traffic goes through a proxy that disturbs it on command. Their
clocks can be shifted, and their disks can fill up."""

import ctypes
import os
import struct
import subprocess
import time

# Other files of this folder import these names from here, because the line above makes them available.
from tests.harness.cluster import BUILD_DIR, CLI, HOST, SERVER, TIME_FACTOR  # noqa: F401
from tests.harness.cluster import Cluster, Node, die_with_parent, free_port_base, until  # noqa: F401
from tests.harness.wire import ConnectionLost, ErrorReply

PROGRAMS = os.path.join(BUILD_DIR, "tests", "chaos")
CLIENT = os.path.join(PROGRAMS, "chaos_client")
# AddressSanitizer would otherwise insist on being loaded first.
ALLOW_PRELOAD = {"ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
# A node refuses writes while less than 384 MB are free.
DISK_BYTES = 704 << 20
START_S = 90  # a restored node prepares its data directory twice, and the machine is busy


def preloading(*targets):
    """The variables that preload these libraries. The dynamic linker would ignore a missing one, and no fault would be injected."""
    paths = [os.path.join(PROGRAMS, f"lib{target}.so") for target in targets]
    for target, path in zip(targets, paths):
        assert os.path.exists(path), f"{path} is missing; build the target {target}"
    return {**ALLOW_PRELOAD, "LD_PRELOAD": ":".join(paths)}


class Network:
    """The program between the nodes, which gets its commands over stdin. To be used by one thread only."""

    PROGRAM = None
    PACKETS = False  # whether rules are for packets, not for connections

    def __init__(self, seed):
        self.changes = []  # (nanoseconds, source, target, whether the link has rules from now on)
        self.process = subprocess.Popen(
            [self.PROGRAM, str(seed)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            preexec_fn=die_with_parent,
        )

    def _ask(self, line):
        try:
            self.process.stdin.write(line + "\n")
            self.process.stdin.flush()
            answer = self.process.stdout.readline().strip()
        except BrokenPipeError:
            answer = ""
        if not answer or answer.startswith("error"):
            program = os.path.basename(self.PROGRAM)
            raise RuntimeError(f"{program}, asked '{line}': {answer or 'it has ended'}")
        return answer

    def place(self, node):
        """Gives addresses to a new node."""
        raise NotImplementedError

    def set(self, source, target, **rules):
        text = " ".join(f"{name}={int(value)}" for name, value in rules.items())
        self._ask(f"set {source.id} {target.id} {text}")
        self.changes.append((time.monotonic_ns(), source, target, bool(rules)))

    def clear(self):
        self._ask("clear")

    def stats(self):
        """The amount of traffic so far, as text."""
        raise NotImplementedError

    def _numbers(self):
        return [int(word) for word in self._ask("stats").split()[1:]]

    def close(self):
        self.process.stdin.close()
        try:
            self.process.wait(timeout=5)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        self.process.stdout.close()


class Proxy(Network):
    """Runs chaos_proxy.cc, which forwards the connections between the nodes."""

    PROGRAM = os.path.join(PROGRAMS, "chaos_proxy")

    def listen(self, node_id, port, client_id=0):
        """Returns the proxy's port. With `client_id`, that is for a client that preloads chaos_redirect."""
        return int(self._ask(f"listen {node_id} {port} {client_id}").split()[1])

    def place(self, node):
        node.peer_address = (HOST, self.listen(node.id, node.peer_port))

    def reset(self, source, target):
        self._ask(f"reset {source.id} {target.id}")

    def stats(self):
        carried, pieces, connections = self._numbers()
        return f"{carried / 1e6:.1f} MB in {pieces} pieces on {connections} connections"


class Router(Network):
    """Runs chaos_router.cc, which forwards packets. Each node has a network namespace of its own."""

    PROGRAM = os.path.join(PROGRAMS, "chaos_router")
    PACKETS = True

    @staticmethod
    def unavailable():
        """Returns None, or why this machine can't have such a network."""
        if os.geteuid() != 0:
            return "network namespaces need root"
        if not os.path.exists("/dev/net/tun"):
            return "there is no /dev/net/tun: load the kernel's module tun"
        return None

    def namespace(self, node_id):
        """Makes a network namespace. Returns its path and the node's address in it."""
        _, descriptor, address = self._ask(f"node {node_id}").split()
        return f"/proc/{self.process.pid}/fd/{descriptor}", address

    def place(self, node):
        node.namespace, node.host = self.namespace(node.id)
        node.address = (node.host, node.port)
        node.peer_address = (node.host, node.peer_port)

    def stats(self):
        carried, packets, lost = self._numbers()
        return f"{carried / 1e6:.1f} MB in {packets} packets, {lost} of them lost"


CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)


def enter_namespace(descriptor):
    """The calling thread, and the processes that it starts, enter this network namespace."""
    if _libc.setns(descriptor, CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")


def overwrite_number(path, number):
    """Writes to the existing file, because the server keeps it open."""
    with open(path, "r+b" if os.path.exists(path) else "w+b") as file:
        file.write(struct.pack("<q", number))


class ChaosNode(Node):
    """A node with a clock and a disk of its own."""

    def __init__(self, cluster, node_id, client_port, home):
        super().__init__(cluster, node_id, client_port, home)
        self.peer_address = None  # the address for the other nodes, according to the network
        self.namespace = None  # the path of its network namespace, if it has one
        self.clock_path = os.path.join(home, "clock")
        self.sync_path = os.path.join(home, "sync-delay")
        self.disk = None  # where its small file system is mounted
        self.joins = False  # it was added to the running cluster
        self.removed = False  # it is not a member any more, or not yet
        self.old = cluster.old_server is not None  # it runs the release before

    def arguments(self):
        command = super().arguments()
        if self.old:
            command[0] = self.cluster.old_server
        if self.joins:
            command = [word for word in command if not word.startswith("--cluster=")] + ["--join"]
        if self.namespace is not None:
            command.append("--protected_mode=false")  # its clients come from another network namespace
        libraries = ["chaos_disk", "chaos_clock"] if self.cluster.shifts_clocks else ["chaos_disk"]
        environment = {**preloading(*libraries), "CHAOS_CLOCK_FILE": self.clock_path, "CHAOS_SYNC_FILE": self.sync_path}
        return ["/usr/bin/env", *(f"{name}={value}" for name, value in environment.items()), *command]

    def start(self):
        # A process starts with the correct time. A node first learns the time from its wall clock, and no rule
        # holds for a machine that boots in the wrong year.
        os.makedirs(self.home, exist_ok=True)
        self.shift_clock(0)
        self.delay_syncs(0)
        return super().start()

    def at_birth(self):
        super().at_birth()
        if self.namespace is not None:
            with open(self.namespace) as namespace:
                enter_namespace(namespace.fileno())

    def shift_clock(self, offset_us):
        overwrite_number(self.clock_path, offset_us)

    def delay_syncs(self, seconds):
        overwrite_number(self.sync_path, int(seconds * 1e6))

    @property
    def ballast(self):
        return os.path.join(self.disk, "ballast")

    def mount_disk(self):
        self.disk = os.path.join(self.home, "disk")
        os.makedirs(self.disk, exist_ok=True)
        run_as_root("mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES}", "tmpfs", self.disk)
        self.data_dir = os.path.join(self.disk, "data")

    def unmount_disk(self):
        if self.disk is not None:
            run_as_root("umount", "--lazy", self.disk)
            self.disk = None

    def fill_disk(self):
        """Fills the disk to its last block."""
        file = os.open(self.ballast, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        try:
            size = 1 << 20
            while size >= 4096:
                try:
                    os.write(file, bytes(size))
                except OSError:
                    size //= 2
        finally:
            os.close(file)

    def disk_is_full(self):
        return self.disk is not None and os.path.exists(self.ballast)

    def empty_disk(self):
        if self.disk_is_full():
            os.remove(self.ballast)


def run_as_root(*command):
    result = subprocess.run(command, capture_output=True, text=True, timeout=20)
    if result.returncode != 0:
        raise RuntimeError(f"{' '.join(command)}: {result.stderr.strip()}")


def can_mount(folder):
    """Returns None, or why file systems can't be mounted."""
    if os.geteuid() != 0:
        return "needs root, to mount a small file system for each node"
    probe = os.path.join(folder, "mount-probe")
    os.makedirs(probe, exist_ok=True)
    try:
        run_as_root("mount", "-t", "tmpfs", "-o", "size=65536", "tmpfs", probe)
        run_as_root("umount", probe)
    except RuntimeError as error:
        return str(error)
    finally:
        os.rmdir(probe)
    return None


class ChaosCluster(Cluster):
    """Nodes that reach each other through a network that can be disturbed. All of them get the same list of
    addresses, which belong to the network."""

    def __init__(
        self, nodes, flags, home, network, own_disks=False, shifts_clocks=False, old_server=None, first_id=1, first_port=None
    ):
        super().__init__(nodes, flags, home, single=True, start_s=START_S)
        self.shifts_clocks = shifts_clocks
        self.old_server = old_server  # the program with which the first nodes begin
        self.own_disks = own_disks
        self.network = network
        self.learner = None  # made by add_learner()
        first_port = first_port or self.nodes[0].port
        self.nodes = [ChaosNode(self, first_id + i, first_port + i, n.home) for i, n in enumerate(self.nodes)]
        for node in self.nodes:
            self._place(node)
        self.members = ",".join(
            f"{n.id}@{n.host}:{n.port}@{n.peer_address[0]}:{n.peer_address[1]}" for n in self.nodes
        )

    def _place(self, node):
        self.network.place(node)
        os.makedirs(node.home, exist_ok=True)
        if self.own_disks:
            node.mount_disk()

    def spare(self):
        """Makes a node with a new id. It is not a member yet, and does not run."""
        number = max(node.id for node in self.nodes) + 1
        node = ChaosNode(self, number, free_port_base(1), os.path.join(self.home, f"n{number}"))
        node.joins = node.removed = True
        node.old = self.serving[-1].old  # the last node is the last to change its release
        self._place(node)
        self.nodes.append(node)
        return node

    @property
    def serving(self):
        return [node for node in self.nodes if not node.removed]

    @property
    def victims(self):
        """The nodes that faults may stop. Not the learner: its address is the only one that some clients
        know."""
        return [node for node in self.serving if node is not self.learner]

    def add_learner(self):
        """Adds a member that never votes or leads. It serves the clients with one address."""
        node = self.spare()
        node.start()
        until(node.answers, 30, f"{node} answers")
        addresses = (f"{host}:{port}" for host, port in (node.address, node.peer_address))
        reply = self.call("RAFT.MEMBERS", "ADD", node.id, *addresses, "NOPROMOTE")
        if reply != "OK":
            raise AssertionError(f"a learner can't be added: {reply}")
        node.removed = False
        self.learner = node
        self.wait_caught_up(node)

    def __exit__(self, *_):
        self.close()

    def close(self, keep=True):
        """Ends all processes. The folder stays, because it belongs to the run."""
        Cluster._live.discard(self)
        self.kill_all()
        self.network.close()
        for node in self.nodes:
            node.unmount_disk()

    def transfer(self, leader, target):
        """Asks the leader to hand over. Returns its reply, or an ErrorReply if there is none."""
        try:
            return leader.call("RAFT.TRANSFER", target.id, timeout=5.0)
        except (OSError, ConnectionLost) as error:
            return ErrorReply(f"no answer: {error}")

    def member_ids(self, seconds):
        """The ids of the members, from a leader that a majority has confirmed."""
        reply = self.wait_leader(seconds).call("RAFT.MEMBERS", "LIST")
        if isinstance(reply, ErrorReply):
            raise AssertionError(f"RAFT.MEMBERS LIST: {reply}")
        members = as_fields(reply)["members"]
        return {as_fields(member)["id"] for member in members}

    def take_members(self, seconds=10):
        """Reads the members at the end of a run: a change without a reply may have happened later."""
        if not any(node.joins or node.removed for node in self.nodes):
            return
        members = self.member_ids(seconds)
        for node in self.nodes:
            node.removed = node.id not in members


def as_fields(reply):
    """Converts a map from its RESP2 form, in which names and values alternate."""
    return {reply[i].decode(): reply[i + 1] for i in range(0, len(reply), 2)}
