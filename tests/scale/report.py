"""The progress, the failures and the slow writes of a campaign."""

import contextlib
import datetime
import re
import time
from pathlib import Path
from typing import NamedTuple

SLOW_WRITE_S = 2
LOG_MARGIN_S = 2  # the cause of a wait may be logged before it begins, or after it ends
PROGRESS_INTERVAL_S = 15
LOG_TIME = re.compile(r"[IWEF](\d{8} [\d:.]{15}) ")


class SlowWrite(NamedTuple):
    began: float  # Unix time, as in the logs
    ended: float
    phase: str
    what: str


def clock(moment):
    return time.strftime("%T", time.localtime(moment))


def overlapping(writes):
    """Groups the writes that waited at the same time."""
    groups = []
    for write in sorted(writes):
        if not groups or write.began > max(other.ended for other in groups[-1]):
            groups.append([])
        groups[-1].append(write)
    return groups


def log_lines(folder, began, ended):
    """The lines that the nodes in this folder logged in a period, in order of time."""
    lines = []
    for log in Path(folder).glob("*/server.log"):
        for line in log.read_text(errors="replace").splitlines():
            if stamp := LOG_TIME.match(line):
                lines.append((datetime.datetime.strptime(stamp[1], "%Y%m%d %H:%M:%S.%f").timestamp(), f"{log.parent.name} {line}"))
    return [line for moment, line in sorted(lines) if began <= moment <= ended]


class Report:
    def __init__(self):
        self.phase_name = "start"
        self.failures, self.slow_writes = [], []
        self.durations_s = []  # of the writes in this phase
        self.printed_at = time.monotonic()

    def say(self, text):
        self.printed_at = time.monotonic()
        print(f"{clock(time.time())} {self.phase_name}: {text}\n", end="", flush=True)

    def progress(self, text):
        if time.monotonic() - self.printed_at > PROGRESS_INTERVAL_S:
            self.say(text)

    def fail(self, text):
        self.failures.append(f"{self.phase_name}: {text}")
        self.say(f"FAILED: {text}")

    @contextlib.contextmanager
    def phase(self, name):
        self.phase_name, self.durations_s, began = name, [], time.monotonic()
        self.say("started")
        yield
        writes = f"; the slowest of {len(self.durations_s):,} writes took {max(self.durations_s):.2f} s" if self.durations_s else ""
        self.say(f"finished after {time.monotonic() - began:.0f} s{writes}")

    @contextlib.contextmanager
    def step(self, what):
        began = time.monotonic()
        yield
        self.say(f"{what} took {time.monotonic() - began:.1f} s")

    @contextlib.contextmanager
    def timed_write(self, what):
        began, phase = time.time(), self.phase_name
        try:
            yield
        finally:
            ended = time.time()
            self.durations_s.append(ended - began)
            if ended - began > SLOW_WRITE_S:
                self.slow_writes.append(SlowWrite(began, ended, phase, what))

    def print_verdict(self, folder):
        for group in overlapping(self.slow_writes):
            print()
            for began, ended, phase, what in group:
                print(f"{clock(began)} {phase}: {what} waited {ended - began:.1f} s")
            lines = log_lines(folder, group[0].began - LOG_MARGIN_S, max(write.ended for write in group) + LOG_MARGIN_S)
            print(*(f"    {line}" for line in lines or ["(the nodes logged nothing)"]), sep="\n")
        print(f"\nwrites that waited for over {SLOW_WRITE_S} s: {len(self.slow_writes)}")
        print(*self.failures, "FAIL" if self.failures else "PASS", sep="\n", flush=True)
