#!/usr/bin/python3 -B
"""Runs the checks that a release must pass, and skips those that have already passed at this commit.

A release needs --gate, then --due, then --record. Logs and results are kept in build-checks/.
See docs/internals/release-checks.md.

Exit code 0: all selected checks have passed at this commit; 1: a check failed; 3: no check failed, but some did not run,
or ran on a modified tree.
"""

import argparse
import contextlib
import ctypes
import fcntl
import fnmatch
import functools
import json
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[2]
PROGRESS_INTERVAL_S = 60
CLEANUP_S_MAX = 30
PR_SET_CHILD_SUBREAPER = 36
ROTATION_NIGHTS = 7
INTERRUPTS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

# What a check may need but cannot install, and the shell command that detects it.
PROBES = {
    "root": "((EUID == 0)) && unshare --mount --net true",
    "micromamba": "command -v micromamba",
    "Debian": "grep -x ID=debian /etc/os-release",
    "Ubuntu 24.04": "grep -x VERSION_CODENAME=noble /etc/os-release",
    "x86-64": "[[ $HOSTTYPE == x86_64 ]]",
    "arm64": "[[ $HOSTTYPE == aarch64 ]]",
    "cgroup v1": "[[ -w /sys/fs/cgroup/memory ]]",
    "cgroup v1 or RAFTKV_CGROUP": "[[ -w ${RAFTKV_CGROUP:-/sys/fs/cgroup/memory} ]]",
    "the Git history": "[[ $(git rev-parse --is-shallow-repository) == false ]]",
}

# The files whose change makes a check due, as Git pathspecs. The checks of the gate run for every release instead.
GATE = "gate"
AREAS = {
    "product": "base client raft resp server storage *CMakeLists.txt scripts/cmake",
    "build": "*CMakeLists.txt CMakePresets.json scripts/cmake scripts/packages.txt base/math packaging/tarball "
             "scripts/bootstrap.sh scripts/build.sh scripts/tarball.sh scripts/bench/training.py",
    "changes": "client/changes server/replica/*change* tests/sim/changes",
    "commands": "resp server/command server/lua storage/data tests/compat",
    "consensus": "raft server/replica server/session storage/log tests/linearizability tests/mutants tests/sim",
    "containers": "docker packaging/helm packaging/kubernetes tests/containers tests/kubernetes",
    "formats": "raft/codec.* server/replica/format server/restore storage/archive storage/data/cluster_version.* storage/snapshot tests/formats",
    "memory": "base/memory* server/replica/memory storage/data storage/snapshot tests/scale tests/soak",
    "migration": "client/import client/migrate client/transfer storage/snapshot/rdb tests/chaos/migration*",
    "models": "tests/model",
    "network": "base/tls resp server/auth server/http server/net server/peer server/sentinel server/standalone tests/hostile",
    "parsers": "base/pattern base/text raft/codec.* resp server/lua storage/data/json storage/snapshot/rdb tests/fuzz",
    "shards": "base/shard client/shards server/cluster server/replica/shard tests/chaos/shards* tests/sim/shards",
    "sidecar": "client/proxy server/replica/observers server/session/*sidecar* tests/compat/sidecar_apps tests/sim/proxy",
    "threads": "server/net server/peer server/process server/standalone storage/disk storage/log storage/snapshot",
}
# This script names the compiler's version, so it is part of every area.
TOOLCHAIN = "scripts/toolchain.sh"
# The version is set after the checks have passed.
VERSION_FILE = "server/command/core/version.h"


class Check(NamedTuple):
    name: str
    area: str  # GATE, or a key of AREAS
    command: str
    needs: tuple = ()  # keys of PROBES
    sizes: tuple = ()  # for a campaign: what replaces {} in the command, in the full form and in the short form
    images: tuple = ("debian:13",)  # the nightly workflow has a job for each
    runner: str = "ubuntu-latest"

    def form(self, short):
        return "short" if short and self.sizes else "full"

    def command_for(self, form):
        return self.command.format(self.sizes[form == "short"]) if self.sizes else self.command

    def paths(self):
        return [*AREAS[self.area].split(), *re.findall(r"scripts/[\w/]+\.sh", self.command), TOOLCHAIN, f":!{VERSION_FILE}"]


def all_checks():
    """The scripts install their own packages, apart from the groups build, run and test."""
    changelog = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")
    releases = dict(re.findall(r"^## (\S+).*\n\s*Released from commit `(\w+)`", changelog, re.MULTILINE))
    for_tests, for_chroot, for_upgrade = ("root", "micromamba"), ("root", "Debian", "micromamba"), ("root", "the Git history")
    both_debians = ("debian:13", "debian:12")
    previous, *_, oldest = releases
    # Sets the variables that name the servers of earlier releases.
    with_previous = f"old=$(scripts/dev/old_server.sh {releases[previous]} raftkv-cli) && export RAFTKV_OLD_SERVER=$old &&"
    with_1_1 = f"old=$(scripts/dev/old_server.sh {releases['1.1.0']}) && export RAFTKV_SERVER_1_1=$old &&"

    def simulator(name, area, flags, *seeds):
        command = f"build/raftkv-sim {flags} --seeds {{}} --start $((RANDOM * 100000 + 1))"
        return Check(name, area, f"scripts/build.sh release raftkv-sim && {command}", sizes=seeds)

    yield Check("tests", GATE, "scripts/test.sh --quick --ci --timing", for_tests, images=both_debians)
    yield Check("long-tests", "product", f"{with_previous} {with_1_1} scripts/test.sh --long",
                (*for_tests, "the Git history", "cgroup v1 or RAFTKV_CGROUP"), images=both_debians)
    yield Check("pgo", "build", "scripts/test.sh --quick --ci --timing --pgo", for_tests)
    yield Check("asan", GATE, "scripts/test.sh --quick --ci --asan", for_tests)
    yield Check("asan-timing", "threads", "scripts/test.sh --timing --asan", for_tests)
    yield Check("tsan", GATE, "scripts/test.sh --quick --tsan", for_tests)
    # This tier takes two hours under TSan. It is split so that fixing one case does not require repeating all of it.
    folders = sorted({file.parent.name for file in ROOT.glob("tests/integration/*/*_test.py")})
    the_rest = " ".join(f"--deselect=integration/{folder}/" for folder in folders)
    yield Check("tsan-ci", "threads", f"scripts/test.sh --ci --tsan -- {the_rest}", for_tests)
    for folder in folders:
        yield Check(f"tsan-ci-{folder}", "threads", f"scripts/test.sh --ci --tsan integration/{folder}/", for_tests)
    yield Check("tsan-timing", "threads", "scripts/test.sh --timing --tsan", for_tests)
    yield Check("nounity", "product", "scripts/build.sh nounity")
    yield Check("tidy", "product", "scripts/dev/tidy.sh")
    yield Check("model", "models", "scripts/dev/model.sh")
    yield Check("mutants", "consensus", "scripts/dev/mutants.sh {}", sizes=("", "tests/mutants/{commit,once,read,vote}-*.patch"))
    yield Check("mutants-quick-tier", "consensus", "scripts/dev/mutants.sh --quick-tier")

    yield simulator("simulator", GATE, "", 30000, 8000)
    yield simulator("simulator-liveness", "consensus", "--liveness", 5000, 2500)
    yield simulator("simulator-proxy", "sidecar", "--proxy", 5000, 2500)
    yield simulator("simulator-shards", "shards", "--shards", 10000, 3000)
    yield simulator("simulator-changes", "changes", "--changes", 5000, 4000)
    yield simulator("simulator-shards-changes", "changes", "--shards --changes", 5000, 1500)

    # Without root, a chaos run would pass without ever filling a disk.
    yield Check("chaos", GATE, "scripts/dev/chaos.sh --minutes {}", ("root",), (30, 8))
    yield Check("chaos-eviction", "memory", "scripts/dev/chaos.sh --eviction --minutes {}", ("root",), (20, 5))
    yield Check("chaos-netns", "network", "scripts/dev/chaos.sh --netns --minutes {}", ("root",), (30, 8))
    yield Check("chaos-shards", "shards", "scripts/dev/chaos.sh --shards --minutes {}", ("root",), (30, 8))
    yield Check("chaos-sidecar", "sidecar", "scripts/dev/chaos.sh --sidecar --secure --minutes {}", ("root",), (20, 8))
    yield Check("chaos-tsan", "threads", "scripts/dev/chaos.sh --tsan --nodes 3 --minutes 10", ("root",))
    yield Check("hostile", "network", "scripts/dev/hostile.sh --minutes {}", ("root", "cgroup v1 or RAFTKV_CGROUP"), (30, 8))
    yield Check("memory-ceiling", "memory", "RAFTKV_CEILING_MINUTES={} scripts/test.sh commands/ceiling -- --timeout=0",
                ("root", "cgroup v1 or RAFTKV_CGROUP"), (30, 4))
    # At the default speed, ten minutes write too little data for a verdict.
    yield Check("soak", "memory", "scripts/dev/soak.sh {}", sizes=("--minutes 120", "--minutes 10 --speed 3"))
    # GitHub's runners have too little disk space.
    yield Check("scale-cluster", "memory", "scripts/dev/scale.sh cluster --gigabytes {}", sizes=(1.5, 0.4), images=())
    yield Check("scale-cache", "memory", "scripts/dev/scale.sh cache --memory 1 && scripts/dev/scale.sh cache --memory {}",
                ("root", "cgroup v1 or RAFTKV_CGROUP"), (4, 2), images=())
    yield Check("scale-single", "memory", "scripts/dev/scale.sh single --gigabytes {}", sizes=(10, 2), images=())
    yield Check("fuzz", "parsers", "scripts/dev/fuzz.sh {}", sizes=(600, 35))  # seconds for each target
    yield Check("migration", "migration", "scripts/dev/migration.sh --keys {0} && scripts/dev/migration.sh --cluster --keys {0}",
                sizes=(1000000, 300000))
    yield Check("migration-writes", "migration", "scripts/dev/migration.sh writes --commands {}", sizes=(1000000, 300000))
    yield Check("migration-resharded", "migration", "scripts/dev/migration.sh resharded --runs {}", sizes=(30, 15))

    for version, commit in releases.items():
        yield Check(f"upgrade-{version}", {previous: GATE, oldest: "product"}.get(version, "formats"),
                    f"scripts/dev/upgrade.sh --from {commit} --minutes {{}} --shards --secure --backup", for_upgrade, (10, 7))
    yield Check("upgrade-sidecar", "sidecar", "scripts/dev/upgrade.sh --sidecar --secure --minutes 5", for_upgrade)
    rollback = "scripts/test.sh --long storage/every_file operations/redis_files operations/replace_redis storage/backup_health"
    yield Check("rollback", "product", f"{with_previous} {rollback} -- -k 'rollback or previous_release'", for_upgrade)

    yield Check("redis-suite", GATE, "scripts/dev/redis_suite.sh", ("Debian",))
    yield Check("redis-suite-sidecar", "sidecar", "scripts/dev/redis_suite.sh --sidecar", ("Debian",))
    yield Check("valkey-suite", "commands", "scripts/dev/redis_suite.sh --valkey --jobs 2", ("Debian",))
    yield Check("applications", "commands", "scripts/dev/apps.sh && scripts/dev/apps.sh --sidecar")
    yield Check("applications-failovers", "sidecar", "scripts/dev/sidecar_apps.sh", ("micromamba",))

    yield Check("packages", GATE, "scripts/dev/debian.sh", ("root", "Debian"))
    yield Check("containers", "containers", "scripts/dev/containers.sh --debootstrap", for_chroot, images=("debian:12",))
    # GitHub's runners have only cgroup v2.
    yield Check("kubernetes", "containers", "scripts/dev/kubernetes.sh", (*for_tests, "cgroup v1"), images=())
    yield Check("kubernetes-ipv6", "containers", "scripts/dev/kubernetes.sh --ipv6", (*for_tests, "cgroup v1"), images=())

    for platform in "bookworm", "trixie", "testing", "clang", "tarball", "arm64", "mixed":
        # Any change to the code can break the build with another compiler.
        area = "product" if platform == "clang" else "build"
        yield Check(f"platform-{platform}", area, f"scripts/dev/platforms.sh {platform}", (*for_chroot, "x86-64"))
    yield Check("native-ubuntu", "build", "scripts/test.sh --quick --ci", (*for_tests, "Ubuntu 24.04"), images=("ubuntu:24.04",))
    yield Check("native-arm64", "build", "scripts/test.sh --quick --ci", (*for_tests, "arm64"), runner="ubuntu-24.04-arm")


def rotation(checks, night):
    """The checks of one night: the gate, and a share of the others."""
    others = [check for check in checks if check.area != GATE]
    return [check for check in checks if check.area == GATE] + others[night % ROTATION_NIGHTS::ROTATION_NIGHTS]


def missing_needs(check):
    return [need for need in check.needs if subprocess.run(["bash", "-c", PROBES[need]], capture_output=True).returncode]


def git(*arguments):
    return subprocess.check_output(["git", *arguments], text=True).strip()


def clean_commit():
    """HEAD, or None if the tree differs from it."""
    return None if git("status", "--porcelain", "--untracked-files=normal") else git("rev-parse", "HEAD")


def modification_times():
    """These also reveal an edit that has been reverted."""
    return {path: os.lstat(path).st_mtime_ns for path in git("ls-files", "-z").split("\0") if os.path.lexists(path)}


class Run(NamedTuple):
    name: str
    commit: str | None  # None if the tree was modified
    form: str
    passed: bool
    log: str


OUTPUT = Path("build-checks")
RESULTS = OUTPUT / "results.jsonl"
RECORD = Path("docs/internals/release-record.md")
RECORD_HEADER = """# Release record

The commit at which each [release check](release-checks.md) last passed before the latest release. `scripts/test.sh --release --record`
writes this page.

| commit | checks |
| --- | --- |
"""


def runs_of(check):
    lines = RESULTS.read_text().splitlines() if RESULTS.exists() else []
    return [run for line in lines if (run := Run(**json.loads(line))).name == check.name]


def verdict(runs, form):
    """A failure cancels earlier passes. A full pass counts for both forms, but a short pass does not cancel a full failure."""
    passed, failed = set(), set()
    for run in runs:
        if run.passed:
            passed |= {run.form, "short"}
            failed -= passed
        else:
            passed.clear()
            failed.add(run.form)
    return "FAILED" if failed else "passed" if form in passed else "not run"


def runs_at(commit, check):
    return [run for run in runs_of(check) if commit and run.commit == commit]


def recorded_runs_of(check):
    """The pass that the record of the latest release lists, if any."""
    rows = re.findall(r"^\| `(\w+)` \|(.*)", RECORD.read_text(), re.MULTILINE) if RECORD.exists() else []
    return [Run(name, commit, form or "full", True, str(RECORD))
            for commit, cell in rows for name, form in re.findall(r"`([^`]+)`(?: \((short)\))?", cell) if name == check.name]


def valid_runs(check):
    """The runs whose result still holds for this tree."""
    if check.area == GATE:
        return runs_at(clean_commit(), check)
    return [run for run in recorded_runs_of(check) + runs_of(check) if run.commit and is_unchanged(check.paths(), run.commit)]


def covering_run(check):
    """The pass that is still valid for this tree, or None if the check is due."""
    runs = valid_runs(check)
    return runs[-1] if verdict(runs, "short") == "passed" else None


def status(check, short):
    """The verdict at this commit. A failure at another commit stands while the check's area is unchanged."""
    if verdict(valid_runs(check), "short") == "FAILED":
        return "FAILED"
    return verdict(runs_at(clean_commit(), check), check.form(short))


def is_unchanged(paths, commit):
    """False also if this clone lacks the commit."""
    return subprocess.run(["git", "diff", "--quiet", commit, "--", *paths], capture_output=True).returncode == 0


def write_record(checks):
    """Returns the exit code."""
    runs = {check: covering_run(check) for check in checks}
    if missing := [check.name for check, run in runs.items() if check.area == GATE and not run]:
        sys.exit(f"the gate has not passed at this commit: {', '.join(missing)}. Commit any changes, and run --gate")
    if failed := [check.name for check in checks if status(check, short=True) == "FAILED"]:
        sys.exit(f"these checks have failed: {', '.join(failed)}. Fix the cause, and run them again")
    rows = {}
    for check, run in sorted(runs.items(), key=lambda item: (item[0].area != GATE, not item[1])):
        cell = f"`{check.name}`" + (" (short)" if run and run.form == "short" else "")
        rows.setdefault(f"`{run.commit[:8]}`" if run else "still due", []).append(cell)
    RECORD.write_text(RECORD_HEADER + "".join(f"| {commit} | {', '.join(cells)} |\n" for commit, cells in rows.items()))
    print(f"wrote {RECORD}; still due: {', '.join(rows.get('still due', ['none']))}")
    return 3 if "still due" in rows else 0


def children():
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            if int(stat.read_bytes().rpartition(b")")[2].split()[1]) == os.getpid():
                yield int(stat.parent.name)


def reap(process):
    """Also reaps adopted processes, because a test that waits for a server to exit would still find its zombie."""
    with contextlib.suppress(ChildProcessError):
        while (ended := os.waitpid(-1, os.WNOHANG))[0]:
            if ended[0] == process.pid:
                process.returncode = os.waitstatus_to_exitcode(ended[1])


def stop(process):
    """Gives the check time to remove its mounts and containers, unless Ctrl-C is pressed again. Then kills what is left."""
    deadline = time.monotonic() + CLEANUP_S_MAX
    try:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGINT)
            while time.monotonic() < deadline:
                time.sleep(0.05)
                reap(process)
                os.killpg(process.pid, 0)
    finally:
        while pid := next(children(), None):
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)


def tail(log, lines):
    return subprocess.check_output(["tail", f"-n{lines}", log], errors="replace").rstrip()


def execute(command, log):
    """Returns whether the shell command succeeded."""
    # Inherited settings could select other programs than this commit's, or fewer tests.
    environment = {name: value for name, value in os.environ.items() if not re.match("RAFTKV_(?!CGROUP)|GTEST_|PYTEST_", name)}
    environment.update(RAFTKV_REQUIRE_PREREQUISITES="1", PYTHONUNBUFFERED="1")
    # Servers leave the process group. Adopting orphans lets stop() find them.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    # An interrupt within Popen() would leave the check running, so it is deferred until stop() is certain to follow.
    unblock = functools.partial(signal.pthread_sigmask, signal.SIG_SETMASK, signal.pthread_sigmask(signal.SIG_BLOCK, INTERRUPTS))
    with open(log, "w") as output:
        process = subprocess.Popen(["bash", "-xc", command], env=environment, start_new_session=True, preexec_fn=unblock,
                                   stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        unblock()
        started = reported = time.monotonic()
        while process.returncode is None:
            time.sleep(0.05)
            reap(process)
            if time.monotonic() - reported >= PROGRESS_INTERVAL_S:
                reported = time.monotonic()
                print(f"  {(reported - started) / 60:3.0f} min: {tail(log, 1)[-120:]}")
    finally:
        stop(process)
    return process.returncode == 0


def run_check(check, form):
    """Records the result, and returns whether the check passed."""
    log = f"{OUTPUT}/{check.name}.{len(runs_of(check)) + 1}.log"
    print(f"running the {form} form; log: {log}")
    started, times, commit = time.monotonic(), modification_times(), clean_commit()
    passed = execute(f"scripts/bootstrap.sh build run test && {check.command_for(form)}", log)
    if (commit, times) != (clean_commit(), modification_times()):
        commit = None
    with RESULTS.open("a") as results:
        print(json.dumps(Run(check.name, commit, form, passed, log)._asdict()), file=results)
    if not passed:
        print(tail(log, 40))
    print(f"  {'passed' if passed else 'FAILED'} after {time.monotonic() - started:.0f} s{'' if commit else ', on a modified tree'}")
    return passed


def run_checks(checks, short, again):
    """Returns the checks that failed."""
    failed = []
    OUTPUT.mkdir(exist_ok=True)
    with open(OUTPUT / "lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit("release checks are already running in this checkout")
        for number, check in enumerate(checks, 1):
            print(f"[{number}/{len(checks)}] {check.name}: ", end="")
            if not again and status(check, short) == "passed":
                print("already passed at this commit")
            elif missing := missing_needs(check):
                print(f"not run: needs {', '.join(missing)}")
            elif not run_check(check, check.form(short)):
                failed.append(check)
    return failed


def remarks(check, runs):
    if missing := missing_needs(check):
        yield f"needs {', '.join(missing)}"
    if runs and not runs[-1].commit:
        yield "last run on a modified tree"
    # A check that passed only on a repeat keeps showing its failure.
    valid = valid_runs(check)
    for run in runs:
        if not run.passed and (run is runs[-1] or run in valid):
            yield f"failed in {run.log}"


def report(checks, short, just_failed=()):
    """Prints the status of each check, and returns the exit code."""
    commit, verdicts = clean_commit(), []
    print(f"{'check':26}{'at ' + commit[:8] if commit else 'modified tree':15}last passed")
    for check in checks:
        runs = runs_of(check)
        verdicts.append("FAILED" if check in just_failed else status(check, short))
        last = next((f"{run.commit[:8]} ({run.form})" for run in reversed(runs) if run.passed and run.commit), "never")
        print(f"{check.name:26}{verdicts[-1]:15}{last:18}{'; '.join(remarks(check, runs))}".rstrip())
    print(", ".join(f"{verdicts.count(word)} {word.lower()}" for word in ("passed", "FAILED", "not run")))
    return 1 if "FAILED" in verdicts else 3 if "not run" in verdicts else 0


def parse_options(checks):
    """Returns the options, and the checks that they select."""
    parser = argparse.ArgumentParser("scripts/test.sh --release", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help="a check, or a pattern such as 'chaos*'; default: all checks")
    parser.add_argument("--short", action="store_true", help="use the short form of each campaign, about ten minutes on two cores")
    subset = parser.add_mutually_exclusive_group()
    subset.add_argument("--gate", action="store_true", help="select the checks that must pass at the release's commit; implies --short")
    subset.add_argument("--due", action="store_true",
                        help="select the other checks that have not passed since their area changed; implies --short")
    subset.add_argument("--night", type=int, metavar="N", help=f"select the gate, and part N of {ROTATION_NIGHTS} of the other checks")
    action = parser.add_mutually_exclusive_group()
    action.add_argument("--again", action="store_true", help="also run the checks that have already passed at this commit")
    action.add_argument("--status", action="store_true", help="only show the commit and form at which each check last passed")
    action.add_argument("--list", action="store_true", help="only show the area and command of each check")
    action.add_argument("--matrix", action="store_true", help="only print the jobs of the nightly workflow, as JSON")
    action.add_argument("--record", action="store_true", help=f"only write {RECORD}, once the gate has passed")
    options = parser.parse_intermixed_args()
    options.short |= options.gate or options.due
    if options.gate or options.due:
        checks = [check for check in checks if (check.area == GATE) == options.gate]
    elif options.night is not None:
        checks = rotation(checks, options.night)
    for pattern in options.names:
        if not any(fnmatch.fnmatch(check.name, pattern) for check in checks):
            parser.error(f"there is no check '{pattern}' in this selection; --list names them")
    checks = [check for check in checks if any(fnmatch.fnmatch(check.name, pattern) for pattern in options.names or ["*"])]
    return options, [check for check in checks if not (options.due and covering_run(check))]


def main(known_checks):
    options, checks = parse_options(known_checks)
    if options.record:
        return write_record(known_checks)
    if options.matrix:
        print(json.dumps([{"name": check.name, "image": image, "runner": check.runner} for check in checks for image in check.images]))
        return 0
    if options.list:
        for check in checks:
            print(f"{check.name:26}{check.area:12}{check.command_for(check.form(options.short))}")
        return 0
    if options.status:
        return report(checks, options.short)

    sys.stdout.reconfigure(line_buffering=True)
    for number in INTERRUPTS:
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # respect nohup
            signal.signal(number, signal.default_int_handler)
    if not clean_commit():
        print("The tree has uncommitted changes, so the results will not count for any commit.")
    try:
        return report(checks, options.short, run_checks(checks, options.short, options.again))
    except KeyboardInterrupt:
        print("\nInterrupted. Run the command again to resume.")
        return 130


if __name__ == "__main__":
    os.chdir(ROOT)
    sys.exit(main(list(all_checks())))
