"""Finds the tests that the names given to scripts/test.sh stand for."""

import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
TESTS = ROOT / "tests"
SOURCE_FOLDERS = ("base", "client", "raft", "resp", "server", "storage")
SUITE = re.compile(r"^(?:TYPED_)?TEST(?:_[FP])?\(\s*(\w+)", re.MULTILINE)
CMAKE_LISTS = (TESTS / "CMakeLists.txt").read_text()
# The entries of ctest that are not GoogleTest programs.
PLAIN_TESTS = re.findall(r"add_test\(NAME (\S+)", CMAKE_LISTS)
# The GoogleTest programs that are not named after their folder.
PROGRAM_NAMES = dict(re.findall(r"raftkv_test\((\S+)[^)]*\bPROGRAM (\w+)", CMAKE_LISTS))
# The names that select the tests of modules without a folder in tests/unit.
TESTED_ELSEWHERE = {"client/backup": "backup", "server/restore": "backup", "storage/archive": "archive", "storage/log": "log_store"}
# containers.sh and kubernetes.sh run these inside the platforms that they set up.
PLATFORM_TESTS = [TESTS / "containers/replace_image_test.py", TESTS / "kubernetes/chart_test.py"]


def files_matching(name):
    files = {*TESTS.rglob("*_test.cc"), *TESTS.rglob("*_test.py")}.difference(PLATFORM_TESTS)
    return {file for file in files if name.removeprefix("tests/") in str(file.relative_to(TESTS))}


def tests_of(source):
    """Returns the name that selects the tests of a source file: usually the closest folder of tests/unit."""
    folder = next(one for one in source.parents if str(one) in TESTED_ELSEWHERE or (TESTS / "unit" / one).is_dir())
    return TESTED_ELSEWHERE.get(str(folder), f"unit/{folder}/")


def resolve(name):
    """Returns the test files that have the name in their path, or else those of the source files that have it."""
    if name.startswith(("/", ".")) and (path := pathlib.Path(name).resolve()).is_relative_to(ROOT):
        name = str(path.relative_to(ROOT))
    if files := files_matching(name):
        return files
    sources = (file.relative_to(ROOT) for top in SOURCE_FOLDERS for file in (ROOT / top).rglob("*") if file.is_file())
    return set().union(*map(files_matching, {tests_of(source) for source in sources if name in str(source)}))


def suites_in(files):
    return {suite for file in files for suite in SUITE.findall(file.read_text())}


class Selection:
    """The tests with one of these names; without names, all tests. Raises LookupError for a name that matches nothing."""

    def __init__(self, names):
        files = set()
        for name in names or [""]:
            if not (found := resolve(name)):
                raise LookupError(f"no *_test file and no C++ source file has '{name}' in its path; try a part of a path, such as hash or server/peer")
            files |= found
        self.python_files = sorted(file for file in files if file.suffix == ".py")
        cpp_files = files.difference(self.python_files)
        folders = sorted({file.parent.relative_to(TESTS) for file in cpp_files})
        self.programs = [PROGRAM_NAMES.get(str(folder), folder.name + "_test") for folder in folders]
        self.ctest_pattern = f"^({'|'.join(map(str, folders))})(/ci|/timing|/long)?$" if names else "."
        # A GoogleTest filter for the other suites of these programs. Parameterized suites have a prefix, and typed ones a suffix.
        others = suites_in(file for folder in folders for file in (TESTS / folder).glob("*_test.cc")) - suites_in(cpp_files)
        self.excluded_cases = ":".join(f"{suite}.*:*/{suite}.*:{suite}/*" for suite in sorted(others))
