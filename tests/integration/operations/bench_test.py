"""scripts/bench/bench.sh works, and measures what it says. No test asserts a speed."""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock
from xml.etree import ElementTree

import pytest

from scripts.bench.load import GET, Load, Target, measure
from scripts.bench.main import COMMANDS
from scripts.bench.servers import Peer, RaftKV, fill_strings, info, slow_sync_environment
from scripts.bench.shards import DISK_BYTES_PER_S, writes_per_s
from tests.harness.cluster import BUILD_DIR, ONE_LEADER, SCRIPTS, SERVER, patience

TIME_OF_SYNCS = """
import os, sys, time
with open(sys.argv[1], "w") as file:
    for sync in (os.fsync, os.fdatasync):
        began = time.monotonic()
        sync(file)
        print(time.monotonic() - began)
"""


class Bench(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.dict(os.environ, RAFTKV_BUILD_DIR=BUILD_DIR, RAFTKV_TEST_DIR=str(self.folder)))

    def bench(self, *words, code=0):
        command = [os.path.join(SCRIPTS, "bench", "bench.sh"), *map(str, words)]
        result = subprocess.run(command, capture_output=True, text=True, timeout=patience(100))
        self.assertEqual(result.returncode, code, result.stderr)
        return result.stderr if code else result.stdout

    def test_each_command_explains_itself(self):
        for name in COMMANDS:
            self.assertIn("--dir FOLDER", self.bench(name, "--help"))

    def test_a_cache_that_holds_a_whole_trace_misses_each_key_once(self):
        trace = self.folder / "trace.txt"
        trace.write_text("a 10\nb\na 10\nc 5000\n" * 5)
        rows = self.bench("hit_rate", "--traces", trace, "--loads", "lfu", "--turnover_s", 60, "--dir", self.folder)
        self.assertEqual(rows.count("| 15.0% | 1.000 |"), 2, rows)
        trace.write_text("a large\n")
        self.assertIn("KEY [VALUE_BYTES]", self.bench("hit_rate", "--traces", trace, "--dir", self.folder, code=1))

    def test_a_table_with_a_baseline_is_printed_and_drawn_again_from_its_json(self):
        saved, chart = self.folder / "saved.json", self.folder / "chart.svg"
        table = self.bench(
            *("--loads", "^SET c10$|beside", "--delays_ms", 0, "--rounds", 2, "--seconds", 0.02, "--keys", 1000),
            *("--nodes", 1, "--baseline", SERVER, "--json", saved, "--dir", self.folder),
        )
        self.assertIn("CPU to baseline", table)
        rows = json.loads(saved.read_text())["disks"]["local disk"]
        self.assertEqual(list(rows), ["SET c10", "GET c50 beside SET"])
        for row in rows.values():
            ours, peer, baseline = ([run["requests"] for run in row[key]] for key in ("raftkv", "peer", "baseline"))
            self.assertEqual((len(ours), peer, baseline), (2, ours, ours))
        self.assertEqual(self.bench("--saved", saved, "--chart", chart), table)
        self.assertLessEqual(set(rows), set(ElementTree.parse(chart).getroot().itertext()))

    def test_steady_latencies_include_the_sync_and_an_overload_is_not_drawn_as_a_latency(self):
        saved, chart = self.folder / "saved.json", self.folder / "chart.svg"
        table = self.bench(
            *("steady", "--rates", 100, "--delay_ms", 5, "--rounds", 1, "--seconds", 1, "--keys", 100, "--nodes", 1),
            *("--json", saved, "--dir", self.folder),
        )
        results = json.loads(saved.read_text())
        ours, durable, _ = (by_rate["100"][0] for by_rate in results["servers"].values())
        self.assertGreater(min(ours["write_p50_ms"], durable["write_p50_ms"]), 4.9)
        self.assertEqual(self.bench("steady", "--saved", saved), table)
        ours["unsent"] = 100
        saved.write_text(json.dumps(results))
        self.assertIn("| RaftKV, 1 node | 100 | overload |", self.bench("steady", "--saved", saved, "--chart", chart))
        self.assertLessEqual({*results["servers"], "overload"}, set(ElementTree.parse(chart).getroot().itertext()))

    def test_the_cost_of_a_command_is_measured_also_through_a_proxy(self):
        table = self.bench("cost", "--loads", "^GET c50(, proxied)?$", "--rounds", 1, "--seconds", 0.02, "--keys", 1000, "--dir", self.folder)
        rows = [line.split(" | ") for line in table.splitlines() if line.startswith("| GET")]
        self.assertEqual([row[0] for row in rows], ["| GET c50", "| GET c50, proxied"])
        for row in rows:
            self.assertGreater(min(map(float, row[1:4])), 0, row)

    def test_the_sidecar_proxy_is_measured(self):
        table = self.bench("sidecar", "--loads", "^SET c50$", "--rounds", 1, "--seconds", 0.02, "--keys", 1000, "--kills", 1,
                           "--subscribers", 10, "--dir", self.folder)
        self.assertIn("| 4, on a third of a core | crash | 4 |", table)
        for row in ("kill -9, ms", "idle connections, MB", "through the sidecar", "SET c50"):
            self.assertRegex(table, rf"{row} \| [1-9]")

    @pytest.mark.long
    def test_the_costs_of_a_dataset_are_given_beside_the_peer_and_per_gigabyte(self):
        tables = self.bench("scale", "--gigabytes", 0.001, "--rounds", 1, "--dir", self.folder, "--", *ONE_LEADER)
        self.assertIn("| strings, 10,000 keys | mixed, 1,152 keys |", tables)
        self.assertRegex(tables, r"restart, s \| [\d.]+ / [\d.]+ \(")
        self.assertRegex(tables.partition("per GB")[2], r"snapshot file, GB \| 0\.[1-9]")
        self.assertEqual(list(self.folder.iterdir()), [])

    def test_a_wrong_server_flag_is_reported_without_a_traceback(self):
        said = self.bench("--delays_ms", 0, "--dir", self.folder, "--", "--bogus", code=1)
        self.assertIn("unknown flag --bogus", said)
        self.assertNotIn("Traceback", said)

    def test_each_get_finds_its_key(self):
        for server in (RaftKV(1, []), Peer()):
            with server:
                fill_strings(server, 1234)
                measure(Target(server, 1234), Load(GET, 1, 100), 5000)
                self.assertGreaterEqual(int(info(server, "stats")["keyspace_hits"]), 5000)

    def test_each_sync_takes_at_least_the_delay(self):
        command = [sys.executable, "-c", TIME_OF_SYNCS, self.folder / "file"]
        printed = subprocess.check_output(command, env=slow_sync_environment(self.folder, 100))
        self.assertGreaterEqual(min(map(float, printed.split())), 0.1)

    def test_no_shard_writes_faster_than_its_slow_disk(self):
        self.assertLess(writes_per_s(2, 1, [], 0.5, 4096), 2 * DISK_BYTES_PER_S / 4096)
