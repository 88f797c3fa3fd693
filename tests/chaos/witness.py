"""Change streams as a second witness of a chaos run. They report all keys, and are read throughout the faults."""

import contextlib
import json
import os
import random
import threading
import time

from tests.chaos import login
from tests.chaos.chaos_cluster import TIME_FACTOR, ConnectionLost, ErrorReply, as_fields, until
from tests.chaos.checks import read_history
from tests.chaos.finale import PROGRESS_S
from tests.chaos.witness_checks import Event, check_delivery, check_events, number_of
from tests.harness.wire import moved_to

CHANGE_STREAMS_VERSION = 2
STREAM, GROUP = "changes:witness", "witness"
PARTS = 16  # with shards
# Small enough to be trimmed in most runs. Writes are refused if a reader is this far behind, which takes about a minute.
STREAM_MIB, PART_KIB = 4, 512
BLOCK_MS = 200
PAUSE_S = 0.1
TIMEOUT_S = 2.0


class Link:
    """A connection that follows MOVED, and goes to a random node after any other failure."""

    def __init__(self, cluster, fail):
        self.cluster, self.fail = cluster, fail
        self.connection = None
        self.target = None
        self.last_error = None

    def connect(self):
        known = [(host, int(port)) for host, port in (text.split(":") for text in self.cluster.node_list.split(","))]
        for address in [self.target] if self.target else random.sample(known, len(known)):
            with contextlib.suppress(ConnectionRefusedError):
                self.connection = login.connect(address, TIMEOUT_S)
                self.connection.call("READONLY")  # so followers serve XREAD
                return
        raise ConnectionLost("no node accepts connections")

    def close(self):
        if self.connection:
            self.connection.close()
            self.connection = None

    def call(self, *args):
        """Raises ConnectionLost after any failure."""
        try:
            if self.connection is None:
                self.connect()
            reply = self.connection.call(*args)
        except (OSError, ConnectionLost) as error:
            reply = ErrorReply(f"UNKNOWN {error}")
        if not isinstance(reply, ErrorReply) or reply.code == "BUSYGROUP":
            return reply
        if reply.code == "NOGROUP":
            self.fail("lost group", reply)
        self.close()
        self.target, self.last_error = moved_to(reply), reply
        raise ConnectionLost(reply)

    def entries(self, *args):
        reply = self.call(*args)
        return [(entry_id.decode(), as_fields(fields or [])) for entry_id, fields in reply[0][1]] if reply else []


class Reader(threading.Thread):
    """Reads one stream both with XREAD and as a group, and records what it gets."""

    def __init__(self, stream, cluster, run):
        super().__init__(daemon=True)
        self.stream = stream
        self.path = os.path.join(run.folder, "events", f"{stream}.jsonl")
        self.plain, self.group = Link(cluster, run.problems.add), Link(cluster, run.problems.add)
        self.idle = threading.Lock()
        self.last_id = "0-0"
        self.has_group = False
        self.draining = False
        self.done = False

    def run(self):
        with open(self.path, "w", buffering=1) as self.file, contextlib.closing(self.plain), contextlib.closing(self.group):
            while not self.done:
                with self.idle, contextlib.suppress(ConnectionLost):
                    draining = self.draining
                    if self.read_plain() + self.read_group() == 0 and draining:
                        self.done = True
                time.sleep(PAUSE_S)

    def record(self, **fields):
        print(json.dumps({"ns": time.monotonic_ns(), **fields}), file=self.file)

    def read_plain(self):
        entries = self.plain.entries("XREAD", "BLOCK", BLOCK_MS, "STREAMS", self.stream, self.last_id)
        for event_id, fields in entries:
            self.record(event={"id": event_id, **{name: fields[name].decode() for name in ("op", "key", "value") if name in fields}})
            self.last_id = event_id
        return len(entries)

    def read_group(self):
        if not self.has_group:
            self.group.call("XGROUP", "CREATE", self.stream, GROUP, 0)
            self.has_group = True
        count = 0
        for after in ("0", ">"):  # the events of a lost reply are pending
            entries = self.group.entries("XREADGROUP", "GROUP", GROUP, "reader", "BLOCK", BLOCK_MS, "STREAMS", self.stream, after)
            count += len(entries)
            # An acknowledged event may be trimmed, so XREAD must have it first. A trimmed one has no fields.
            if ids := [event_id for event_id, fields in entries if fields and number_of(event_id) <= number_of(self.last_id)]:
                self.record(delivered=ids)
                self.group.call("XACK", self.stream, GROUP, *ids)
        return count

    def recorded(self):
        """Returns the events of XREAD, and the IDs that the group has received."""
        events, delivered = [], set()
        for line in read_history(self.path):
            if "event" in line:
                events.append(Event(**line["event"]))
            else:
                delivered.update(line["delivered"])
        return events, delivered


class Witness:
    def __init__(self, run):
        self.run = run
        self.readers = []
        self.since = None  # from this time on, all rules exist

    def start(self, cluster, shards=None):
        """Does nothing if it has started already, or if the cluster version has no change streams yet."""
        version = int(cluster.wait_leader(PROGRESS_S).raft()["raft_cluster_version"])
        if self.run.options.no_witness or self.readers or version < CHANGE_STREAMS_VERSION:
            return
        size = (f"--parts={PARTS}", f"--max_bytes={PART_KIB}KiB") if shards else (f"--max_bytes={STREAM_MIB}MiB",)
        flags = ("--values=64KiB", "--keep_unacknowledged", *size, f"--timeout_ms={PROGRESS_S * 1000 * TIME_FACTOR:.0f}")
        created = cluster.run_cli("changes", "create", STREAM, *flags)
        assert created.returncode == 0, created.stderr
        self.since = time.monotonic_ns()
        os.mkdir(os.path.join(self.run.folder, "events"))
        self.readers = [Reader(stream, shards or cluster, self.run) for stream in created.stdout.split()]
        for reader in self.readers:
            reader.start()

    @contextlib.contextmanager
    def stopped(self):
        """Meanwhile no reader sends or receives anything."""
        with contextlib.ExitStack() as stack:
            for reader in self.readers:
                stack.enter_context(reader.idle)
            yield

    def close(self):
        for reader in self.readers:
            reader.done = True

    def finish(self):
        """Reads the streams to their ends, and checks them. The history must be complete."""
        run = self.run
        if run.options.no_witness:
            return
        for reader in self.readers:
            reader.draining = True
        streams = []
        for reader in self.readers:
            errors = f"last errors: {reader.plain.last_error}; {reader.group.last_error}"
            until(lambda reader=reader: reader.done, PROGRESS_S, f"{reader.stream} is read to its end ({errors})")
            events, delivered = reader.recorded()
            check_delivery(reader.stream, events, delivered, run.problems)
            streams.append(events)
        compared = check_events(streams, run.operations, self.since, run.problems)
        run.say(f"change streams: {sum(map(len, streams))} events read, {compared} of them compared with the history")
        if not compared:
            run.fail("nothing was measured", "no event was compared with the history: give more --minutes")
