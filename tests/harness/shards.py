"""Several Raft groups that are the shards of one cluster."""

import contextlib
import json
import shutil
import time

from tests.harness.background_cli import BackgroundCli
from tests.harness.cluster import Cluster, patience
from tests.harness.wire import ErrorReply, moved_to

SLOTS = 16384


def shard_state(cluster):
    """RAFT.SHARD STATE of the leader, as a dictionary."""
    reply = cluster.call("RAFT.SHARD", "STATE")
    assert isinstance(reply, list), reply
    values = [value.decode("latin-1") if isinstance(value, bytes) else value for value in reply]  # rules are binary
    return dict(zip(values[::2], values[1::2]))


def grant_token(cluster):
    """Of the grant with which the cluster has joined."""
    state = shard_state(cluster)
    return next(line.split()[3] for line in state["record"].splitlines() if line.startswith(f"shard {state['number']} "))


class ShardedCluster:
    """Starts `shards` clusters of `nodes` nodes, and joins them with equal shares of the slots. Use it as a context
    manager. `options` are those of Cluster."""

    def __init__(self, shards, nodes=3, flags=(), prepare=lambda shard: None, **options):
        self.prepare = prepare  # called before the nodes of a shard start
        self.count, self.size, self.flags, self.options = shards, nodes, list(flags), options
        self.shards = {}  # by number
        self._running = contextlib.ExitStack()

    def __enter__(self):
        with self._running as running:
            for number in range(1, self.count + 1):
                self.start_shard(number)
            if self.count > 1:
                self.create()
            self._running = running.pop_all()
        return self

    def __exit__(self, *exception):
        return self._running.__exit__(*exception)

    def start_shard(self, number, flags=(), nodes=None):
        """Starts a cluster that waits to be joined as this shard."""
        cluster = Cluster(nodes or self.size, [*self.flags, f"--shard={number}", *flags], **self.options)
        cluster.probe = ("RAFT.SHARD", "STATE")
        self.prepare(cluster)
        if self.shards:
            shutil.copyfile(next(iter(self.shards.values())).secret_file, cluster.secret_file)
        self.shards[number] = self._running.enter_context(cluster)
        return cluster

    def address_of(self, number):
        return "%s:%d" % self.shards[number].wait_leader().address

    def run_cli(self, *args, seconds=60):
        """Runs raftkv-cli with the addresses of the first shard that has a running node."""
        cluster = next(one for one in self.shards.values() if any(node.alive() for node in one.nodes))
        return cluster.run_cli(*map(str, args), seconds=seconds)

    def change(self, *args, seconds=60):
        """Runs raftkv-cli shards, which must succeed. Returns its output."""
        done = self.run_cli("shards", *args, f"--timeout_ms={round(1000 * patience(10))}", seconds=seconds)
        assert done.returncode == 0, f"shards {args}: {done.stdout}{done.stderr}"
        return done.stdout

    def create(self):
        self.change("create", *map(self.address_of, self.shards))

    def add(self, number, flags=()):
        """Starts a shard and adds it, without slots."""
        cluster = self.start_shard(number, flags)
        self.change("add", self.address_of(number), "--force")
        return cluster

    def listing(self):
        """raftkv-cli shards --json, by the shards' numbers."""
        return {shard["shard"]: shard for shard in json.loads(self.run_cli("shards", "--json").stdout)["shards"]}

    @property
    def nodes(self):
        return [node for cluster in self.shards.values() for node in cluster.nodes]

    def call(self, *args, seconds=10):
        """Follows redirects. Sends the command again only if that is surely safe."""
        end = time.monotonic() + patience(seconds)
        running = [node for node in self.nodes if node.alive() and not node.paused]
        node = running[0]
        while True:
            reply = node.call(*args)
            if not (isinstance(reply, ErrorReply) and reply.definite) or time.monotonic() > end:
                return reply
            target = next((other for other in running if other.address == moved_to(reply)), None)
            if target is None:
                time.sleep(0.02)
            node = target or running[0]

    def key_of(self, number, name="k"):
        """A key of this shard, with a hash tag."""
        leader = self.shards[number].wait_leader()
        keys = (f"{{{tag}}}{name}" for tag in range(100_000))
        return next(key for key in keys if not isinstance(leader.call("TYPE", key), ErrorReply))


class Mover(BackgroundCli):
    """raftkv-cli shards in the background."""

    def __init__(self, owner, sharded, *args):
        first = next(iter(sharded.shards.values()))
        super().__init__(owner, first, "shards", *args, f"--timeout_ms={round(1000 * patience(10))}", "--spool_dir", first.home)

    def finish(self):
        assert self.exit_code() == 0, self.output()
        return self.output()
