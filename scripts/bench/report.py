"""Results go to stdout as Markdown, progress goes to stderr."""

import os
import platform
import re
import statistics
import subprocess
import sys

from tests.harness.cluster import SERVER


def progress(text):
    print(text, file=sys.stderr, flush=True)


def machine():
    """The machine and the build that the figures are from."""
    build = "PGO" if b"pgo build" in subprocess.check_output([SERVER, "--version"]) else "ordinary"
    with open("/proc/cpuinfo") as file:
        models = re.findall(r"^model name\s*: (.*)$", file.read(), re.MULTILINE)
    cores = f"{len(os.sched_getaffinity(0))} cores ({models[0] if models else platform.machine()})"
    return f"{cores}, Linux {platform.release()}; {build} build"


def spread(values, form=",.0f"):
    """median (min - max)"""
    return f"{statistics.median(values):{form}} ({min(values):{form}} - {max(values):{form}})"


def print_row(*cells):
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)


def print_header(*titles):
    print()
    print_row(*titles)
    print_row(*["---"] * len(titles))
