"""Several clusters that are the shards of one deployment."""

import contextlib
import secrets
import shutil
import time

from tests.harness.cluster import TIME_FACTOR, Cluster, until
from tests.harness.wire import ErrorReply, moved_to

SLOTS = 16384


def shard_state(cluster):
    """RAFT.SHARD STATE of the leader, as a dictionary."""
    reply = cluster.call("RAFT.SHARD", "STATE")
    assert isinstance(reply, list), reply
    values = [value.decode() if isinstance(value, bytes) else value for value in reply]
    return dict(zip(values[::2], values[1::2]))


class Deployment:
    """Starts `shards` clusters of `nodes` nodes, and joins them with equal shares of the slots. Use it as a context
    manager. `options` are those of Cluster."""

    def __init__(self, shards, nodes=3, flags=(), **options):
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

    def start_shard(self, number, flags=()):
        """Starts a cluster that waits to be joined as this shard."""
        cluster = Cluster(self.size, [*self.flags, f"--shard={number}", *flags], **self.options)
        cluster.probe = ("RAFT.SHARD", "STATE")
        if self.shards:
            shutil.copyfile(next(iter(self.shards.values())).secret_file, cluster.secret_file)
        self.shards[number] = self._running.enter_context(cluster)
        return cluster

    def create(self):
        lines = [f"deployment {secrets.token_hex(20)}"]
        for cluster in self.shards.values():
            lines += shard_state(cluster)["self"].splitlines()[1:]
        ends = [SLOTS * i // self.count for i in range(self.count + 1)]
        lines += [f"slots {ends[number - 1]} {ends[number] - 1} {number} 1 0" for number in self.shards]
        for number, cluster in self.shards.items():
            reply = cluster.call("RAFT.SHARD", "JOIN", number, "\n".join(lines), int(number != 1))
            assert reply == "OK", reply
        for number, cluster in self.shards.items():
            until(lambda cluster=cluster: shard_state(cluster)["phase"] == "serving", 10, f"shard {number} serves")

    @property
    def nodes(self):
        return [node for cluster in self.shards.values() for node in cluster.nodes]

    def call(self, *args, seconds=10):
        """Follows redirects. Sends the command again only if that is surely safe."""
        end = time.monotonic() + seconds * TIME_FACTOR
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
