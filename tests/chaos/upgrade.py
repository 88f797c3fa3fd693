"""Takes the cluster of a chaos run from an old release to a new one, back, and forward again, and finishes the
upgrade. Nodes change their release between the faults, so most faults hit a cluster of both releases."""

from tests.chaos.chaos_cluster import ErrorReply, until
from tests.harness.cluster import newest_cluster_version
from tests.harness.sidecar import SidecarLink
from tests.harness.wire import ConnectionLost


def accepts(*command):
    return lambda leader: not isinstance(leader.call(*command), ErrorReply)


def logs_messages(leader):
    """Whether a sidecar proxy's PUBLISH is a write, which leaves a receipt."""
    cluster = leader.cluster
    login = cluster.password and ("AUTH", cluster.user or "default", cluster.password)
    if isinstance(leader.call("RAFT.PROXY", "LEADER"), ErrorReply):
        return False
    session = cluster.call("RAFT.SESSION", "OPEN", "TTL", 60)
    cluster.call("RAFT.PROXY", "RENEW", SidecarLink.SECRET, session)
    try:
        with SidecarLink(leader.address, tls=cluster.tls) as link, SidecarLink(leader.address, tls=cluster.tls) as successor:
            if login:
                link.call(*login)
                successor.call(*login)
            link.attach(session, 1, features=link.RESUMES_SUBSCRIPTIONS)
            if login:
                link.request(*login)
            first = link.next
            link.request("PUBLISH", "upgrade", "probe", acknowledged=first)
            return bool(successor.attach(session, 1, first))
    except (ConnectionLost, ConnectionError):  # the leader has changed
        return False
    finally:
        cluster.call("RAFT.SESSION", "CLOSE", session)


# These try a write that each cluster version has introduced, and that of raftkv-server-next.
NEW_WRITES = {
    2: accepts("RAFT.CHANGES", "SET", "changes:{upgrade}", "PREFIX", "{upgrade}", "MAXBYTES", "4kb"),
    3: accepts("INCREX", "upgrade", "NX"),
    4: logs_messages,
    5: None,
}
NEXT_WRITE = accepts("NEXT.INCR", "upgrade")
# Each of these takes a quarter of the run. The last quarter has the new version.
GOES_BACK = (False, True, False)


class Upgrade:
    def __init__(self, arenas, log, after_finish, before_finish=lambda: None, sharded=False):
        """`arenas` returns those of the running shards."""
        self.arenas, self.log, self.before_finish, self.after_finish = arenas, log, before_finish, after_finish
        old_version = int(next(iter(arenas())).cluster.wait_leader(30).raft()["raft_cluster_version"])
        writes = (NEW_WRITES.get(version, NEXT_WRITE) for version in range(newest_cluster_version(), old_version, -1))
        # Shards serve no sidecar proxy, so version 4 has no new write for them.
        self.new_write = next((write for write in writes if write and not (sharded and write is logs_messages)), None)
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
        return any(self.new_write(arena.cluster.wait_leader(30)) for arena in self.arenas())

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
