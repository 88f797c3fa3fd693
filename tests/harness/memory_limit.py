"""Real limits for the memory of nodes."""

import contextlib
import os
import resource
from pathlib import Path

from tests.harness.cluster import die_with_parent


def _parent_group():
    """A control group in which this process may make groups with a limit of memory; None if there is none.
    RAFTKV_CGROUP names one. With version 1 the process's own group will do."""
    if named := os.environ.get("RAFTKV_CGROUP"):
        return Path(named)
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        group = Path("/sys/fs/cgroup/memory" + path)
        if controllers == "memory" and os.access(group, os.W_OK):
            return group
    return None


PARENT_GROUP = _parent_group()


@contextlib.contextmanager
def limit_memory(nodes, limit, control_groups=PARENT_GROUP is not None):
    """Each node starts in a control group of its own, where malloc never fails and the kernel kills it. Or else it
    starts under `ulimit -v`. The nodes must have ended before this context does."""
    with contextlib.ExitStack() as stack:
        for node in nodes:
            if not control_groups:
                node.at_birth = lambda: (die_with_parent(), resource.setrlimit(resource.RLIMIT_AS, (limit, limit)))
                continue
            group = PARENT_GROUP / f"raftkv-{os.getpid()}-{node.id}"
            group.mkdir()
            stack.callback(group.rmdir)
            version_2 = group / "memory.max"
            (version_2 if version_2.exists() else group / "memory.limit_in_bytes").write_text(str(limit))
            node.at_birth = lambda g=group: (die_with_parent(), (g / "cgroup.procs").write_text(str(os.getpid())))
        yield
