"""Runs the GoogleTest programs with ctest, and the Python tests with pytest. scripts/test.sh describes the arguments."""

import argparse
import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from scripts.dev.select_tests import ROOT, Selection
from scripts.dev.summary import Summary
from tests.harness.tiers import TIERS, tiers_in

CORES = len(os.sched_getaffinity(0))
# Functional cases mostly wait for elections and disks. The upper limit leaves some port ranges (tests/harness/ports.py)
# for the programs that cases start.
WORKERS = min(4 * CORES, 12)
CTEST_TIMEOUT_S = 3600
PYTEST_NO_CASES = 5
USAGE = "%(prog)s [TIER ...] [NAME ...] [BUILD ...] [-- pytest arguments]\n       %(prog)s --release [CHECK ...]\n       %(prog)s --help"
LARGER_TIERS = "That was the quick tier. The larger tiers are scripts/test.sh --ci, --timing and --release."


def parse_arguments(words):
    parser = argparse.ArgumentParser(prog="scripts/test.sh", usage=USAGE, add_help=False, allow_abbrev=False)
    parser.add_argument("names", nargs="*")
    for tier in TIERS:
        parser.add_argument(f"--{tier}", dest="tiers", action="append_const", const=tier)
    for preset in ("dev", "pgo", "asan", "tsan", "coverage"):
        parser.add_argument(f"--{preset}", dest="presets", action="append_const", const=preset)
    end = words.index("--") if "--" in words else len(words)
    options = parser.parse_intermixed_args(words[:end])
    options.for_pytest = words[end + 1 :]
    for name in {*TIERS, "release"}.intersection(options.names):
        parser.error(f"'{name}' is a tier; write --{name}")
    try:
        options.selection = Selection(options.names)
    except LookupError as error:
        parser.error(str(error))
    options.tiers = [tier for tier in TIERS if tier in (options.tiers or default_tiers(options))]
    if "-k" in options.for_pytest:  # it cannot select among the C++ cases
        options.selection.programs = []
    return options


def default_tiers(options):
    """Long cases take minutes and install large packages, so a name selects them only if it matches nothing else."""
    if not options.names:
        return ["quick"]
    only_long = not options.selection.programs and all(tiers_in(file) == {"long"} for file in options.selection.python_files)
    return ["long"] if only_long else ["quick", "ci", "timing"]


def processes_with(variable):
    """The command lines of the processes that have this "NAME=value" in their environment, by PID."""
    found = {}
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if variable.encode() in (process / "environ").read_bytes().split(b"\0"):
                found[int(process.name)] = (process / "cmdline").read_text(errors="replace").replace("\0", " ")
    return found


class Run:
    """The selected tests in one build."""

    def __init__(self, options, preset, summary):
        self.options, self.selection, self.preset, self.summary = options, options.selection, preset, summary
        self.build_dir = ROOT / ("build" if preset == "release" else f"build-{preset}")

    def python_files(self, tier):
        return [file for file in self.selection.python_files if tier in tiers_in(file)]

    def build(self):
        print(f"== Building in {self.build_dir.name}/", flush=True)
        python_tiers = [tier for tier in self.options.tiers if self.python_files(tier)]
        if groups := {"long" if tier == "long" else "ci" for tier in python_tiers if tier != "quick"}:
            subprocess.run([ROOT / "scripts/bootstrap.sh", "ci", *groups], check=True)
        if self.options.names:
            targets = self.selection.programs + (["python_test_programs"] if python_tiers else [])
            if not targets:
                return
        else:
            targets = ["quick_tests"] if self.options.tiers == ["quick"] else []
        subprocess.run([ROOT / "scripts/build.sh", self.preset, *targets], check=True)

    def run_tier(self, tier):
        if self.selection.programs:
            self.ctest(tier)
        if self.python_files(tier):
            print(f"== Tier {tier}: Python tests", flush=True)
            if tier != "timing":
                # Elsewhere, --tier omits the timing cases, but keeps those that no tier would find, and fails them.
                selection = ["-m", "not timing"] if tier == "long" else []
                # A replacement for a crashed worker would run the same case again.
                self.pytest(tier, *selection, "--dist=loadscope", "--max-worker-restart=0", f"--numprocesses={self.workers(tier)}")
            if tier in ("timing", "long"):
                self.pytest(tier, "-m", "timing")

    def workers(self, tier):
        classes = sum(file.read_text(encoding="utf-8").count("\nclass ") for file in self.python_files(tier))
        # A long case keeps a core busy, and so do many --ci cases under TSan. If they share a core, their nodes miss timeouts.
        # Other instrumented cases need about half a core.
        needs_a_core = tier == "long" or (tier, self.preset) == ("ci", "tsan")
        instrumented = self.preset in ("asan", "tsan", "coverage")
        limit = CORES if needs_a_core else 2 * CORES if instrumented else WORKERS
        return 0 if classes == 1 else min(classes, WORKERS, limit)

    def ctest(self, tier):
        command = ["ctest", "--preset", self.preset, "-L", f"^{tier}$", "-R", self.selection.ctest_pattern]
        if b"Total Tests: 0" in subprocess.run([*command, "--show-only"], cwd=ROOT, capture_output=True).stdout:
            return
        print(f"== Tier {tier}: C++ tests", flush=True)
        with self.scratch_directory() as scratch:
            report = scratch / "reports/ctest.xml"
            report.parent.mkdir()
            command += ["-j", str(1 if tier == "timing" else 2 * CORES), "--timeout", str(CTEST_TIMEOUT_S), "--no-label-summary"]
            command += ["--output-junit", report, "--test-output-truncation", "middle"]
            code = self.call(command, scratch, RAFTKV_REPORTS=report.parent, RAFTKV_EXCLUDED_CASES=self.selection.excluded_cases)
            self.summary.add_ctest(report, code)

    def pytest(self, tier, *arguments):
        with self.scratch_directory() as scratch:
            report = scratch / "pytest.xml"
            command = [sys.executable, "-m", "pytest", *self.python_files(tier), f"--tier={tier}", f"--junitxml={report}", "-rN", "--no-header"]
            command += ["--verbose", *arguments, *self.options.for_pytest]
            bytecode = {"PYTHONPYCACHEPREFIX": self.build_dir / "pycache", "PYTHONDONTWRITEBYTECODE": ""}
            code = self.call(command, scratch, RAFTKV_BUILD_DIR=self.build_dir, **bytecode)
            self.summary.add_report(report, "pytest", None if code in (0, PYTEST_NO_CASES) else f"exit code {code}")

    @staticmethod
    def call(command, scratch, **variables):
        return subprocess.call(command, cwd=ROOT, env={**os.environ, "TMPDIR": scratch, **variables})

    @contextlib.contextmanager
    def scratch_directory(self):
        """The tests' TMPDIR, which also identifies their processes. It is outside the build directory, because the paths of
        Unix sockets must be short."""
        with tempfile.TemporaryDirectory(prefix="raftkv-", ignore_cleanup_errors=True) as scratch:
            os.chmod(scratch, 0o1777)  # some cases switch to another user
            try:
                yield Path(scratch)
            finally:
                self.end_leftovers(f"TMPDIR={scratch}")

    def end_leftovers(self, variable):
        deadline = time.monotonic() + 5  # for processes that are already exiting
        while (leftovers := processes_with(variable)) and time.monotonic() < deadline:
            time.sleep(0.1)
        for pid, command in leftovers.items():
            self.summary.failed.append(("a test left a process running", command))
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)


def main():
    options = parse_arguments(sys.argv[1:])
    summary = Summary(require_prerequisites=os.environ.get("RAFTKV_REQUIRE_PREREQUISITES") == "1")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # respect nohup
        signal.signal(signal.SIGHUP, signal.default_int_handler)
    try:
        for preset in options.presets or ["release"]:
            run = Run(options, preset, summary)
            run.build()
            for tier in options.tiers:
                run.run_tier(tier)
    except subprocess.CalledProcessError as error:
        sys.exit(f"test.sh: {error.cmd[0].name} failed; see its output above")
    except KeyboardInterrupt:
        sys.exit("test.sh: interrupted")
    print(f"\n{summary}")
    if options.tiers == ["quick"] and not options.names:
        print(LARGER_TIERS)
    elif options.names and "long" not in options.tiers:
        print("Long cases, if any, were omitted; --long runs them.")
    sys.exit(0 if summary.succeeded() else 1)


if __name__ == "__main__":
    main()
