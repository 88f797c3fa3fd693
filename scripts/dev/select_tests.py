"""Finds the tests whose files have one of these names in their path. For scripts/test.sh.

  python3 scripts/dev/select_tests.py NAME ...

Prints three lines: the targets to build, a regular expression for ctest, and a filter for GoogleTest.
"""

import pathlib
import re
import sys

TESTS = pathlib.Path(__file__).resolve().parents[2] / "tests"
SUITE = re.compile(r"^(?:TYPED_)?TEST(?:_[FP])?\(\s*(\w+)", re.MULTILINE)
# What the tests in Python run, by their top folder.
PROGRAMS = {
    "integration": ["raftkv-server", "raftkv-server-next", "raftkv-cli", "rdb_tool", "chaos_clock", "chaos_disk", "chaos_proxy"],
    "chaos": ["raftkv-server", "raftkv-cli", "raftkv-check", "chaos_client", "chaos_clock", "chaos_disk", "chaos_proxy", "chaos_redirect", "chaos_router"],
    "structure": ["raftkv-server"],
}


def select(names):
    """Returns the targets, the ctest patterns and the GoogleTest suites, as sets."""
    targets, entries, suites = set(), set(), set()
    for file in [*TESTS.rglob("*_test.cc"), *TESTS.rglob("*_test.py")]:
        path = file.relative_to(TESTS)
        if not any(name.removeprefix("tests/") in str(path) for name in names):
            continue
        top = path.parts[0]
        if file.suffix == ".cc":
            targets.add((top if top in ("sim", "linearizability") else path.parent.name) + "_test")
            entries.add(str(path.parent))
            suites.update(SUITE.findall(file.read_text()))
        elif top in PROGRAMS:
            targets.update(PROGRAMS[top])
            entries.add(str(path).removesuffix("_test.py") if top == "integration" else top + "/.*")
    return targets, entries, suites


def main():
    targets, entries, suites = select(sys.argv[1:])
    if not entries:
        sys.exit(f"no file of tests has '{' or '.join(sys.argv[1:])}' in its path; try a part of one, such as hash or server/peer")
    print(" ".join(sorted(targets)))
    print(f"^({'|'.join(sorted(entries))})$")
    # Tests with parameters have a prefix, and typed tests a suffix.
    print(":".join(f"{suite}.*:*/{suite}.*:{suite}/*" for suite in sorted(suites)) or "*")


if __name__ == "__main__":
    main()
