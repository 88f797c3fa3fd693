"""Summarizes the failures of a run of ctest in a few lines. scripts/test.sh prints them at its end, because CI keeps
only the end of a long log.

  python3 scripts/dev/failures.py CONSOLE JUNIT      the output of ctest, and the file of its --output-junit
"""

import re
import sys
import xml.etree.ElementTree as ElementTree

LINES_MAX = 14  # of one failure; or of the end of the output, if no failure is found in it
FAILURES_MAX = 5  # of one test

GTEST_FAILURE = re.compile(r"^(\S+:\d+|unknown file): Failure$")
GTEST_MARK = re.compile(r"^\[( RUN |  FAILED |       OK |  SKIPPED |-+\])")
UNITTEST_FAILURE = re.compile(r"^(FAIL|ERROR): ")
UNITTEST_END = re.compile(r"^(={70}|Ran \d+ tests? in )")
TEST_FRAME = re.compile(r'^  File ".*_test\.py", line ')


def shorten(block):
    """Keeps the beginning of a failure, which names the place, and the end, which has the values. Between them it
    keeps the frames of the test's own file."""
    if len(block) <= LINES_MAX:
        return block
    half = LINES_MAX // 2
    frames = [line for line in block[half:-half] if TEST_FRAME.match(line)][-half:]
    return [*block[:half], *frames, f"... {len(block) - 2 * half - len(frames)} lines ...", *block[-half:]]


def failures(output):
    """Finds the failed assertions of GoogleTest and unittest in the output of a test. Each is a list of lines."""
    found, running, end = [], "", None
    for line in output.splitlines():
        if line.startswith("[ RUN "):
            running = line
        if end and end.match(line):
            end = None
        if GTEST_FAILURE.match(line):
            found.append([running] if running else [])
            end = GTEST_MARK
        elif UNITTEST_FAILURE.match(line):
            found.append([])
            end = UNITTEST_END
        if end and line.strip():
            found[-1].append(line)
    return [shorten(block) for block in found]


def report(console, junit):
    """Yields the lines of the summary."""
    # ctest ends with a list of the failed tests: "  12 - unit/raft (Failed)". Their names have no spaces.
    failed = dict(re.findall(r"^\s+\d+ - (\S+) \((?!Skipped|Disabled)(.+)\)", console, re.MULTILINE))
    outputs = {
        case.get("name"): case.findtext("system-out") or "" for case in ElementTree.fromstring(junit).iter("testcase")
    }
    for name, reason in failed.items():
        yield f"{name}: {reason}"
        output = outputs.get(name, "")
        blocks = failures(output) or [output.splitlines()[-LINES_MAX:]]
        for block in blocks[:FAILURES_MAX]:
            yield from (f"    {line}" for line in block)
        if len(blocks) > FAILURES_MAX:
            yield f"    ... and {len(blocks) - FAILURES_MAX} more"


def main():
    with open(sys.argv[1], errors="replace") as console, open(sys.argv[2], errors="replace") as junit:
        print("\n".join(report(console.read(), junit.read())))


if __name__ == "__main__":
    main()
