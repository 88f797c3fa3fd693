"""Finds the tests whose files have one of these names in their path. For scripts/test.sh.

  python3 scripts/dev/select_tests.py NAME ...

A name that matches no test is looked up in the paths of the source files, and selects the tests of their modules.
Prints three lines: the targets to build, a regular expression for ctest, and a filter for GoogleTest.
"""

import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
TESTS = ROOT / "tests"
SOURCE_FOLDERS = ("base", "client", "raft", "resp", "server", "storage")
SUITE = re.compile(r"^(?:TYPED_)?TEST(?:_[FP])?\(\s*(\w+)", re.MULTILINE)
# The GoogleTest programs that are not named after their folder.
PROGRAM_NAMES = dict(re.findall(r"raftkv_test\((\S+)[^)]*\bPROGRAM (\w+)", (TESTS / "CMakeLists.txt").read_text()))
# What the tests in Python run, by their top folder.
PROGRAMS = {
    "integration": ["raftkv-server", "raftkv-server-next", "raftkv-cli", "rdb_tool", "chaos_clock", "chaos_disk", "chaos_proxy"],
    "chaos": ["raftkv-server", "raftkv-cli", "raftkv-check", "chaos_client", "chaos_clock", "chaos_disk", "chaos_proxy", "chaos_redirect", "chaos_router"],
    "structure": ["raftkv-server", "raftkv-cli"],
}
# The names that select the tests of modules without a folder in tests/unit.
TESTED_ELSEWHERE = {"client/backup": "backup", "server/restore": "backup", "storage/archive": "archive", "storage/log": "log_store"}


def tests_of(source):
    """Returns the name that selects the tests of a source file: usually the closest folder of tests/unit."""
    folder = next(one for one in source.parents if str(one) in TESTED_ELSEWHERE or (TESTS / "unit" / one).is_dir())
    return TESTED_ELSEWHERE.get(str(folder), f"unit/{folder}/")


def resolve(name):
    """Returns the parts of test paths that a name stands for; an empty set if it matches nothing."""
    _, entries, _ = select([name])
    if entries:
        return {name}
    sources = (file.relative_to(ROOT) for top in SOURCE_FOLDERS for file in (ROOT / top).rglob("*") if file.is_file())
    return {tests_of(source) for source in sources if name in str(source)}


def select(names):
    """Returns the targets, the ctest patterns and the GoogleTest suites, as sets."""
    targets, entries, suites = set(), set(), set()
    for file in [*TESTS.rglob("*_test.cc"), *TESTS.rglob("*_test.py")]:
        path = file.relative_to(TESTS)
        if not any(name.removeprefix("tests/") in str(path) for name in names):
            continue
        top = path.parts[0]
        if file.suffix == ".cc":
            targets.add(PROGRAM_NAMES.get(str(path.parent), path.parent.name + "_test"))
            entries.add(str(path.parent))
            suites.update(SUITE.findall(file.read_text()))
        elif top in PROGRAMS:
            targets.update(PROGRAMS[top])
            entries.add(str(path).removesuffix("_test.py") if top == "integration" else top + "/.*")
    return targets, entries, suites


def main():
    names = set()
    for name in sys.argv[1:]:
        resolved = resolve(name)
        if not resolved:
            sys.exit(f"no test or source file has '{name}' in its path; try a part of a path, such as hash or server/peer")
        names |= resolved
    targets, entries, suites = select(names)
    print(" ".join(sorted(targets)))
    print(f"^({'|'.join(sorted(entries))})$")
    # Tests with parameters have a prefix, and typed tests a suffix.
    print(":".join(f"{suite}.*:*/{suite}.*:{suite}/*" for suite in sorted(suites)) or "*")


if __name__ == "__main__":
    main()
