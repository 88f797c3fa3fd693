"""Moves of slots that fail, or whose mover or leaders die."""

import os
import pathlib
import signal
import subprocess
import time
import unittest
from unittest import mock

import pytest

from tests.harness.cluster import SANITIZED, until
from tests.harness.shards import SLOTS, Mover, grant_token, shard_state
from tests.integration.cluster.clock_test import NodeWithClock
from tests.integration.shards.joining_test import SHORT_TIMEOUT
from tests.integration.shards.resharding_test import LOWER, ReshardingTestCase, slot_of

SLOW_SYNC = b"""#include <sys/syscall.h>
#include <unistd.h>
int fdatasync(int fd) { if (access(SWITCH, F_OK) == 0) usleep(600000); return syscall(SYS_fdatasync, fd); }"""


class Failures(ReshardingTestCase):
    def test_a_key_that_is_deleted_after_the_mover_has_died_does_not_return(self):
        self.start()
        self.fill("{b}", 100)
        for goes_on in (False, True):
            mover = self.held_mover("move", LOWER, "--to", 2)
            mover.kill()
            self.release()
            token = self.target.call("RAFT.IMPORT", "STATE")[0]
            # Whether or not the first batch has arrived, one of these is the next.
            for number in (1, 2, 3):
                self.target.call("RAFT.IMPORT", "APPLY", token, number, "copying", "*3\r\n$3\r\nSET\r\n$4\r\n{b}1\r\n$1\r\nv\r\n")
            self.assertGreater(self.target.call("DBSIZE"), 0)
            file = pathlib.Path(self.target.home, "fetched.rdb")
            subprocess.run(["redis-cli", "-u", f"redis://{self.sharded.address_of(2)}", "--rdb", file], check=True, capture_output=True)
            self.assertNotIn(b"{b}1", file.read_bytes())
            self.source.call("DEL", "{b}1")
            if not goes_on:
                self.assertIn("was aborted", self.sharded.change("abort"))
                self.assertEqual((self.facts("keys"), self.facts("importing")), ([99, 0], ["", ""]))
        self.sharded.change("move", LOWER, "--to", 2)
        self.assertEqual((self.target.call("EXISTS", "{b}1"), self.facts("keys")), (0, [0, 99]))

    def test_rereading_pending_entries_during_a_move_leaves_a_consumer_inactive(self):
        self.start()
        self.source.call("XADD", "{b}", 1, "f", "v")
        self.source.call("XGROUP", "CREATE", "{b}", "g", 0)
        self.source.call("XREADGROUP", "GROUP", "g", "c", "STREAMS", "{b}", ">")
        mover = self.held_mover("move", LOWER, "--to", 2)
        self.source.call("XREADGROUP", "GROUP", "g", "c", "STREAMS", "{b}", 0)
        before = self.source.call("XINFO", "STREAM", "{b}", "FULL")
        self.release()
        mover.finish()
        self.assertEqual(self.target.call("XINFO", "STREAM", "{b}", "FULL"), before)

    def test_a_write_that_no_stock_replica_gets_stops_a_handoff_too(self):
        self.start()
        poll = ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "{b}", ">")
        self.source.call("XGROUP", "CREATE", "{b}", "g", 0, "MKSTREAM")
        self.source.call(*poll)
        epoch = self.source.call("RAFT.SHARD", "FENCE", LOWER)
        link = self.enterContext(self.source.wait_leader().connect())
        link.send("PSYNC", "?", -1, "SLOTS", LOWER)
        replication_id = next(value for kind, value in iter(link.read, None) if kind == "BEGIN")
        offset = self.source.call("RAFT.SHARD", "PAUSE", 100)  # the harness repeats it after TRYAGAIN
        self.assertIsNone(self.source.call(*poll))  # changes only the consumer's seen-time
        refusal = self.source.wait_leader().call("RAFT.SHARD", "HANDOFF", LOWER, epoch, 2, grant_token(self.target), replication_id, offset)
        self.assertRegex(refusal, "^TRYAGAIN")

    def test_an_abort_ends_the_mover(self):
        self.start()
        self.fill("{b}", 100)
        mover = self.held_mover("move", LOWER, "--to", 2)
        self.assertIsInstance(self.source.call("RAFT.SHARD", "FENCE", 5), int)
        self.release()
        self.assertEqual(mover.exit_code(), 1)
        self.assertIn("the move was cancelled", mover.output())
        self.sharded.change("abort")
        self.assertEqual((self.facts("keys"), self.facts("slot_count")), ([100, 0], [SLOTS, 0]))

    def test_no_slot_is_handed_off_to_a_target_that_was_replaced_meanwhile(self):
        self.start()
        self.fill("{b}", 100)
        mover = self.held_mover("move", LOWER, "--to", 2)
        old = self.target.nodes[0]
        mover.process.send_signal(signal.SIGSTOP)
        self.release()
        old.process.send_signal(signal.SIGSTOP)
        self.sharded.start_shard(2)
        replaced = self.sharded.run_cli("shards", "replace", self.sharded.address_of(2), "--yes_i_accept_data_loss", SHORT_TIMEOUT)
        old.process.send_signal(signal.SIGCONT)
        mover.process.send_signal(signal.SIGCONT)
        self.assertEqual((replaced.returncode, mover.exit_code()), (0, 1), replaced.stderr)
        self.assertEqual((self.facts("keys"), self.facts("slot_count")), ([100, 0], [SLOTS, 0]))

    @pytest.mark.timing  # after 1.5 s without a heartbeat, the first one counts as dead
    def test_a_second_mover_is_refused_while_the_first_waits_for_its_snapshot(self):
        self.start("--snapshot_write_bytes=64KiB")
        self.fill("{b}", 500, 100_000)
        Mover(self, self.sharded, "move", LOWER, "--to", 2)
        until(lambda: self.target.call("RAFT.IMPORT", "STATE"), 20, "the import has begun")
        self.assert_refused("another 'raftkv-cli shards'", "move", 9000, "--to", 2)

    @unittest.skipIf(SANITIZED, "not applicable: a sanitizer's runtime must be the first library")
    def test_no_slot_moves_to_a_shard_with_another_clock(self):
        self.start()
        node = self.target.nodes[0]
        node.kill()
        node = self.target.nodes[0] = NodeWithClock(self.target, node.id, node.port, node.home)
        node.set_clock(5)
        self.target.start()
        until(lambda: shard_state(self.target)["time_ms"] > time.time() * 1000 + 1000, 20, "the shard has the wrong time")
        self.assert_refused("ms ahead of shard 1", "move", LOWER, "--to", 2)

    @unittest.skipIf(SANITIZED, "not applicable: a sanitizer's runtime must be the first library")
    def test_the_source_is_never_paused_for_a_target_that_is_too_slow(self):
        self.start()
        library, switch = (os.path.join(self.target.home, name) for name in ("slow.so", "slow"))
        subprocess.run(["cc", "-shared", "-fPIC", f'-DSWITCH="{switch}"', "-o", library, "-xc", "-"], input=SLOW_SYNC, check=True)
        self.target.nodes[0].terminate()
        with mock.patch.dict(os.environ, LD_PRELOAD=library):
            self.target.start()
        pathlib.Path(switch).touch()
        mover = Mover(self, self.sharded, "move", LOWER, "--to", 2, "--patience_s", 5)
        self.assertEqual(mover.exit_code(), 1)
        self.assertIn("cannot keep up", mover.output())
        self.assertNotIn(b"raft.shard|pause", self.source.call("INFO", "commandstats"))

    def test_a_flush_makes_the_mover_begin_again(self):
        self.start()
        self.fill("{b}", 100)
        mover = self.held_mover("move", LOWER, "--to", 2)
        self.source.call("FLUSHALL")
        self.fill("{b}", 3)
        self.release()
        self.assertIn("a database was flushed", mover.finish())
        self.assertEqual(self.facts("keys"), [0, 3])

    def test_the_mover_survives_the_loss_of_both_leaders(self):
        self.start(nodes=3)
        self.fill("{b}", 1000)
        mover = self.held_mover("move", LOWER, "--to", 2)
        self.assertEqual(self.source.call("INCR", "{b}count"), 1)
        self.source.wait_leader().kill()
        self.assertEqual(self.source.call("INCR", "{b}count"), 2)
        self.target.wait_leader().kill()
        self.assertIn("attempt 2", mover.finish())
        self.assertEqual((self.target.call("GET", "{b}count"), self.facts("keys")), (b"2", [0, 1001]))

    def test_a_target_without_room_keeps_nothing(self):
        self.start(target_flags=["--maxmemory=5mb"])
        self.fill("{b}", 100, 100_000)
        self.assert_refused("more than 90% of its maxmemory", "move", "0-16383", "--to", 2)
        self.assert_refused("OOM", "move", slot_of("b"), "--to", 2)
        until(lambda: self.facts("keys") == [100, 0], 10, "the target has deleted its copy")
        self.assertEqual(self.facts("importing"), ["", ""])
