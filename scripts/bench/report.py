"""Results go to stdout as Markdown, progress goes to stderr."""

import os
import platform
import re
import statistics
import sys


def progress(text):
    print(text, file=sys.stderr, flush=True)


def machine():
    with open("/proc/cpuinfo") as file:
        models = re.findall(r"^model name\s*: (.*)$", file.read(), re.MULTILINE)
    return f"{len(os.sched_getaffinity(0))} cores ({models[0] if models else platform.machine()}), Linux {platform.release()}"


def spread(values, form=",.0f"):
    """median (min - max)"""
    return f"{statistics.median(values):{form}} ({min(values):{form}} - {max(values):{form}})"


def print_row(*cells):
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)


def print_header(*titles):
    print()
    print_row(*titles)
    print_row(*["---"] * len(titles))
