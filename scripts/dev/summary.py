"""One summary of the JUnit reports of ctest, GoogleTest and pytest. It ends the output of scripts/test.sh, because CI systems keep
only the end of a long log."""

import xml.etree.ElementTree as ElementTree

from scripts.dev.select_tests import PLAIN_TESTS

LINES_MAX = 16  # of one failure
# Begins the reason for a skip that is due to the configuration, such as a sanitizer. Any other skip is a missing prerequisite.
NOT_APPLICABLE = "not applicable: "


def cases_in(report):
    """None if the program ended before it had written its report."""
    try:
        return list(ElementTree.parse(report).iter("testcase"))
    except (FileNotFoundError, ElementTree.ParseError):
        return None


def shorten(text):
    """Keeps the beginning of a failure, which names the place, and the end, which has the values."""
    lines, half = [line[:300] for line in text.splitlines() if line.strip()], LINES_MAX // 2
    return lines if len(lines) <= LINES_MAX else [*lines[:half], f"... {len(lines) - LINES_MAX} lines ...", *lines[-half:]]


class Summary:
    def __init__(self, require_prerequisites):
        self.require_prerequisites = require_prerequisites
        self.passed = 0
        self.failed = []  # pairs of a name and a description
        self.skipped = []

    def add_report(self, report, runner, problem=None):
        """Counts the cases of GoogleTest or pytest. `problem` describes a failure of the program itself, which counts unless
        a failed case explains it."""
        cases = cases_in(report)
        if cases is None and problem is None:
            problem = "exited without writing its report"
        for case in cases or ():
            name = f"{case.get('classname')}.{case.get('name')}".lstrip(".")
            if failures := case.findall("failure") + case.findall("error"):
                self.failed.append((name, "\n".join(failure.text or "" for failure in failures)))
                problem = None
            elif (skipped := case.find("skipped")) is not None:
                self._skip(name, skipped.get("message", "").strip().rpartition("\n")[2])  # GoogleTest's first line is the place
            elif case.get("status") != "notrun":
                self.passed += 1
            elif not case.get("classname").endswith("Child"):  # crash tests run those in child processes
                self._skip(name, "the case is disabled")
        if problem is not None:
            self.failed.append((runner, problem))

    def add_ctest(self, report, exit_code):
        """The reports of the GoogleTest programs are beside that of ctest. Any other program counts as one case."""
        before = len(self.failed)
        for entry in cases_in(report) or ():
            name, passed = entry.get("name"), entry.get("status") == "run"
            if passed and name in PLAIN_TESTS:
                self.passed += 1
            else:
                self.add_report(report.parent / f"{name}.xml", name, None if passed else entry.findtext("system-out", ""))
        if exit_code != 0 and len(self.failed) == before:
            self.failed.append(("ctest", f"exit code {exit_code}"))

    def _skip(self, name, reason):
        if self.require_prerequisites and not reason.startswith(NOT_APPLICABLE):
            self.failed.append((name, f"missing prerequisite: {reason}"))
        else:
            self.skipped.append((name, reason))

    def succeeded(self):
        return self.passed > 0 and not self.failed

    def __str__(self):
        lines = [f"SKIPPED {name}: {reason}" for name, reason in self.skipped]
        for name, description in self.failed:
            lines += [f"FAILED {name}", *(f"    {line}" for line in shorten(description))]
        if not self.passed and not self.failed:
            lines.append("All selected cases were skipped." if self.skipped else "No case ran. Check the names and the tier.")
        return "\n".join([*lines, f"{self.passed} passed, {len(self.failed)} failed, {len(self.skipped)} skipped"])
