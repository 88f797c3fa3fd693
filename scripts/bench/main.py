"""The command line of bench.sh. A command is a function: its docstring is the help, and its parameters are the options."""

import argparse
import inspect
import os
import re
import shutil
import signal
import sys

from scripts.bench import containers, cost, disk, features, hit_rate, instructions, round_trips, scale, shards, sidecar, snapshot, steady, table, waits
from tests.harness.cluster import BUILD_DIR

COMMANDS = {
    "table": table.run,
    "own_core": table.own_core,
    "steady": steady.run,
    "cost": cost.run,
    "instructions": instructions.run,
    "types": containers.speed,
    "memory": containers.memory,
    "proxy": features.proxy,
    "sidecar": sidecar.run,
    "security": features.security,
    "backup": features.backup,
    "changes": features.changes,
    "restore": features.restore,
    "snapshot": snapshot.run,
    "scale": scale.run,
    "round_trips": round_trips.run,
    "waits": waits.run,
    "hit_rate": hit_rate.run,
    "disk": disk.run,
    "shards": shards.run,
}


def program(name):
    if not (path := shutil.which(name)):
        raise argparse.ArgumentTypeError(f"there is no program '{name}'")
    return os.path.abspath(path)


def output_file(path):
    """Checked before the measurement, whose figures would otherwise be lost."""
    existing = path if os.path.exists(path) else os.path.dirname(path) or "."
    if os.path.isdir(path) or not os.access(existing, os.W_OK):
        raise argparse.ArgumentTypeError(f"'{path}' can't be written")
    return path


def positive(kind):
    def number(text):
        if kind(text) <= 0:
            raise argparse.ArgumentTypeError(f"'{text}' is not above 0")
        return kind(text)

    return number


def regex(text):
    try:
        return re.compile(text)
    except re.error as error:
        raise argparse.ArgumentTypeError(f"'{text}' is no regular expression: {error}")


def numbers(text):
    return [float(number) for number in text.split(",")]


def rates(text):
    return [positive(int)(rate) for rate in text.split(",")]


def sizes(text):
    return [positive(float)(size) for size in text.split(",")]


# The type, the placeholder and the help of each option.
OPTIONS = {
    "loads": (regex, "REGEX", "only the rows whose names match, such as '^SET c50$|lease'"),
    "delays_ms": (numbers, "LIST", "what is added to each sync; a table for each number"),
    "delay_ms": (float, "MS", "what is added to each sync"),
    "rates": (rates, "LIST", "requests per second"),
    "gigabytes": (sizes, "LIST", "the approximate sizes of the datasets in memory"),
    "rounds": (positive(int), "N", "how often each figure is measured"),
    "seconds": (positive(float), "S", "the mean duration of one run"),
    "nodes": (positive(int), "N", "the size of the cluster"),
    "keys": (positive(int), "N", "how many different keys there are"),
    "peer": (program, "PROGRAM", "the server to compare with; default: Valkey if it is installed, else Debian's Redis"),
    "baseline": (program, "SERVER", "the raftkv-server of another build, to compare with"),
    "json": (output_file, "FILE", "also save the figures of all runs"),
    "saved": (str, "FILE", "measure nothing, and use the figures of an earlier --json"),
    "chart": (output_file, "FILE", "also draw the results as SVG"),
    "archive_in": (str, "FOLDER", "where the archive goes; default: the disk of the nodes"),
    "rest_s": (float, "S", "the idle time before each measurement"),
    "round_trip_ms": (positive(int), "MS", "between two nodes; an even number"),
    "scale": (positive(float), "FACTOR", "0.1 makes the data ten times smaller"),
    "value_bytes": (positive(int), "N", "the size of a value"),
    "requests": (positive(int), "N", "how many requests are counted for each row; a pipeline is one request"),
    "profiles": (str, "FOLDER", "also save the profile of each row, for callgrind_annotate"),
    "subscribers": (positive(int), "N", "idle subscribers of the proxy that has a whole core"),
    "kills": (positive(int), "N", "how often the leader is killed"),
    "reads": (positive(int), "N", "how many reads each server gets"),
    "traces": (lambda text: text.split(","), "FILES", "each line is a read, 'KEY [VALUE_BYTES]'; *.xz files are decompressed"),
    "turnover_s": (positive(float), "S", "the simulated time in which the cache replaces its contents"),
    "writes": (positive(int), "N", "how many writes the cluster gets"),
}


def parser_of(name):
    command = COMMANDS[name]
    summaries = (f"  {other:12} {inspect.getdoc(function).splitlines()[0]}" for other, function in COMMANDS.items())
    parser = argparse.ArgumentParser(
        prog="scripts/bench/bench.sh",
        usage=f"%(prog)s {'[COMMAND]' if name == 'table' else name} [options] [-- server flags]",
        description=inspect.getdoc(command),
        epilog="\n".join(["commands (default: table):", *summaries]) if name == "table" else None,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    for option, parameter in list(inspect.signature(command).parameters.items())[1:]:
        kind, placeholder, text = OPTIONS[option]
        text += f" (default: {parameter.default})" if parameter.default else ""
        parser.add_argument(f"--{option}", type=kind, metavar=placeholder, help=text, default=parameter.default)
    text = "where the data goes: a real disk, not tmpfs (default: bench/ in the build folder)"
    parser.add_argument("--dir", metavar="FOLDER", default=os.path.join(BUILD_DIR, "bench"), help=text)
    return parser


def main():
    words = sys.argv[1:]
    name = words.pop(0) if words and words[0] in COMMANDS else "table"
    end = words.index("--") if "--" in words else len(words)
    options = vars(parser_of(name).parse_args(words[:end]))
    os.environ["RAFTKV_TEST_DIR"] = os.path.abspath(options.pop("dir"))
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # unwinds, so that the servers end
    try:
        COMMANDS[name](words[end + 1 :], **options)
    except KeyboardInterrupt:
        sys.exit(130)
    except AssertionError as failure:  # how the harness reports a server that does not start or answer
        if not str(failure):
            raise
        sys.exit(f"error: {failure}")


if __name__ == "__main__":
    main()
