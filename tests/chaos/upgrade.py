"""Takes the cluster of a chaos run from an old release to a new one, back, and forward again, and finishes the
upgrade. Nodes change their release between the faults, so most faults hit a cluster of both releases."""

from tests.chaos.chaos_cluster import ErrorReply, until
from tests.harness.cluster import newest_cluster_version

# A write that each cluster version has introduced, and that of raftkv-server-next.
NEW_WRITES = {
    2: ("RAFT.CHANGES", "SET", "changes:{upgrade}", "PREFIX", "{upgrade}", "MAXBYTES", "4kb"),
    3: ("INCREX", "upgrade", "NX"),
    4: None,  # it has only new log records, at which a node of the old release would stop
}
NEXT_WRITE = ("NEXT.INCR", "upgrade")
# Each of these takes a quarter of the run. The last quarter has the new version.
GOES_BACK = (False, True, False)


class Upgrade:
    def __init__(self, arenas, log, after_finish, before_finish=lambda: None):
        """`arenas` returns those of the running shards."""
        self.arenas, self.log, self.before_finish, self.after_finish = arenas, log, before_finish, after_finish
        self.new_write = NEW_WRITES.get(newest_cluster_version(), NEXT_WRITE)
        self.phase = 0

    def advance(self, part):
        """Does what is due when this part of the run is over, from 0 to 1. No fault may be active."""
        due = part * (len(GOES_BACK) + 1)
        while self.phase < len(GOES_BACK):
            for arena in self.arenas():
                nodes = arena.cluster.serving
                for node in nodes[: int((due - self.phase) * len(nodes))]:
                    self.install(arena, node, old=GOES_BACK[self.phase])
            if self.new_write and self.accepts_new_write():
                raise AssertionError("a new command was accepted before the upgrade was finished")
            if due < self.phase + 1:
                return
            self.phase += 1
            if self.phase == len(GOES_BACK):
                self.finish()

    def accepts_new_write(self):
        """Asks each shard, because the key's slot may have moved."""
        return not all(isinstance(arena.cluster.wait_leader(30).call(*self.new_write), ErrorReply) for arena in self.arenas())

    @staticmethod
    def install(arena, node, old):
        if node.old == old:
            return
        arena.log(f"{arena.title(node)} gets the {'old' if old else 'new'} release")
        node.terminate()
        node.old = old
        arena.bring_up([node])

    def finish(self):
        self.before_finish()
        cluster = next(iter(self.arenas())).cluster
        # The leaders may not have heard the version of the last restarted node yet.
        until(lambda: cluster.run_cli("upgrade", "finish").returncode == 0, 30, "the end of the upgrade", pause=0.5)
        if self.new_write:
            until(self.accepts_new_write, 30, "a new command")
        self.log("the upgrade is finished")
        self.after_finish()
