"""Takes the cluster of a chaos run from a release to raftkv-server-next, back, and forward again, and finishes the
upgrade. Nodes change their release between the faults, so most faults hit a cluster of both releases."""

from tests.chaos.chaos_cluster import ErrorReply, until

NEW_WRITE = ("NEXT.INCR", "upgrade")
# Each of these takes a quarter of the run. The last quarter has the new version.
GOES_BACK = (False, True, False)


class Upgrade:
    def __init__(self, arena):
        self.arena = arena
        self.cluster = arena.cluster
        self.phase = 0

    def advance(self, part):
        """Does what is due when this part of the run is over, from 0 to 1. No fault may be active."""
        due = part * (len(GOES_BACK) + 1)
        while self.phase < len(GOES_BACK):
            nodes = self.cluster.serving
            for node in nodes[: int((due - self.phase) * len(nodes))]:
                self.install(node, old=GOES_BACK[self.phase])
            reply = self.cluster.call(*NEW_WRITE)
            if not isinstance(reply, ErrorReply):
                raise AssertionError(f"a new command was accepted before the upgrade was finished: {reply}")
            if due < self.phase + 1:
                return
            self.phase += 1
            if self.phase == len(GOES_BACK):
                self.finish()

    def install(self, node, old):
        if node.old == old:
            return
        self.arena.log(f"{self.arena.title(node)} gets the {'old' if old else 'new'} release")
        node.terminate()
        node.old = old
        self.arena.bring_up([node])

    def finish(self):
        until(lambda: self.cluster.call("RAFT.UPGRADE", "FINISH") == "OK", 30, "the end of the upgrade")
        until(lambda: isinstance(self.cluster.call(*NEW_WRITE), int), 30, "a new command")
        self.arena.log("the upgrade is finished")
