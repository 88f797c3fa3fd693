"""Checks those rules of the source tree that a compiler can't check.

The rules: which files may include which headers, which class alone uses TCP, how large a file and a folder may be, no
words for unfinished work, and documents that agree with the program (see also check_docs.py). Given a server, the
pages of commands and settings must be what that program prints. If it is optimized, its walk over the dataset must
contain prefetches, it must not wait on the wall clock, and it must have a build ID and load no unused Abseil library.
"""

import collections
import graphlib
import os
import platform
import re
import subprocess
import sys

from tests.structure import check_docs

LINES_MAX = 1000
UNITS_MAX = 24
PRODUCT_FOLDERS = ("base", "raft", "resp", "storage", "server", "client")
SOURCE_FOLDERS = (*PRODUCT_FOLDERS, "tests", "scripts")
CODE = (".h", ".cc")
# Files that people write. Lock files and pictures are not checked.
WRITTEN = CODE + (".py", ".sh", ".js", ".cmake", ".txt", ".md", ".yml")

# By folder: the parts of the project that its files may include besides base/. The longest matching folder counts.
MAY_INCLUDE = {
    "base": (),
    "raft": ("raft/",),
    "resp": ("resp/",),
    "storage": ("storage/", "raft/"),
    "storage/archive": ("storage/archive/", "storage/snapshot/", "storage/disk/", "raft/types.h"),
    "storage/data": ("storage/data/",),
    "storage/disk": ("storage/disk/",),
    "storage/log": ("storage/log/", "storage/disk/", "raft/"),
    "storage/snapshot": (
        *("storage/snapshot/", "storage/data/", "storage/disk/"),
        *("raft/types.h", "raft/codec.h"),
    ),
    "server": ("server/", "raft/", "storage/", "resp/"),
    "server/command": (
        *("server/command/", "server/stats/", "raft/node.h", "raft/types.h", "resp/"),
        # DUMP and RESTORE use the format of Redis's files.
        *("storage/data/", "storage/snapshot/format/rdb_", "storage/snapshot/rdb/rdb_"),
    ),
    # Runs the scripts that it is given, and asks its caller for everything else.
    "server/lua": ("server/lua/", "resp/"),
    "server/replica": (
        *("server/replica/", "server/command/", "server/lua/", "server/stats/"),
        *("raft/", "storage/", "resp/"),
    ),
    # The reader of Redis's files does not depend on the server, and raftkv-cli import needs it.
    "client": (
        *("client/", "storage/archive/", "storage/disk/", "storage/snapshot/rdb/rdb_file.h", "storage/snapshot/rdb/rdb_reader.h"),
        *("storage/snapshot/format/rdb_source.h", "storage/snapshot/rdb/rdb_payload.h", "storage/snapshot/rdb/rdb_valkey.h"),
        # migrate slices and compares values, and reads a replication stream.
        *("storage/data/container.h", "storage/data/type/", "resp/request_parser.h", "storage/snapshot/rdb/rdb_libraries.h"),
    ),
    # The simulator runs the mover's state machines, so they use no connection.
    "client/shards/core": ("client/shards/core/", "client/reply.h"),
    "client/proxy": ("client/", "resp/"),
    "client/proxy/core": ("client/proxy/core/", "resp/"),
    "tests": ("tests/", "server/", "raft/", "storage/", "resp/", "client/"),
}
# The folders of server/ are layers, listed from the bottom up. A file may include its own layer and those below it.
SERVER_LAYERS = (
    *("stats", "lua", "command", "replica", "session", "cluster", "net", "auth", "peer", "standalone"),
    *("sentinel", "health", "http", "recovery", "restore", "settings", "process"),
)
# The same holds for the folders of server/replica/. The files in server/replica/ itself are above all of them.
REPLICA_LAYERS = (
    *("format", "effects", "state", "core", "clock", "memory", "group", "dataset", "write", "observers"),
    *("feed", "execute", "shard", "digest", "apply"),
)
# And for those of client/.
CLIENT_LAYERS = ("admin", "transfer", "backup", "bench", "import", "migrate", "shards", "changes", "proxy", "cli")
LAYERS = {"server": SERVER_LAYERS, "server/replica": REPLICA_LAYERS, "client": CLIENT_LAYERS}
# By prefix of a library's header: the only folders that may include it. Other headers may be included everywhere.
LIBRARY_HOMES = {
    "uv.h": ("server", "client/proxy", "tests"),
    "rocksdb/": ("storage/log/rocksdb", "tests"),
    "openssl/ssl.h": ("base/tls", "tests"),
    "hiredis": ("client", "tests"),
    "lua.hpp": ("server/lua", "tests/fuzz"),
    "gflags/": ("server", "client", "tests"),
}
# The simulator runs these folders. So they must use neither the loop nor the disk, whatever the rules above allow.
PURE = dict.fromkeys(("server/command", "server/replica", "server/session", "server/lua", "client/proxy/core"), ("uv.h", "rocksdb/", "gflags/"))

# In parts, so that this file does not match.
UNFINISHED = re.compile(r"\b(TO" + r"DO|FIX" + r"ME|X" + r"XX|HA" + r"CK)\b|(?i:not" + r" implemented)")
INCLUDE = re.compile(r'^\s*#\s*include\s*(["<])([^">]+)[">]')
FLAG = re.compile(r"^DEFINE_(?:bool|u?int32|u?int64|double|string)\(\s*(\w+)", re.MULTILINE)

# All connections of the server are of the class ByteStream, so that TLS has one place. Only this class names what libuv
# has for TCP.
STREAM_HOME = ("server/net/byte_stream.h", "server/net/byte_stream.cc", "server/net/duplex_stream.h")
STREAM_WORD = re.compile(r"\buv_(?:accept|alloc|buf|connect|listen|read|shutdown|stream|tcp|try_write|write)\w*")

# A command's declaration says what the command is. Code that compares names would miss a new relative of it.
BY_NAME = re.compile(r"same_word\([\w.]*args\[0\]|\bspec(?:\.|->)name\)?(?: [!=]= (?:std::string_view\()?\"|\.starts_with)")
# The same holds for handlers. Also, a linker may give two functions with the same code one address.
FUNCTION_FIELD = r"(?:\.|->)(?:data|local|only_reads|validate|wrapped_at|secret|credentials|reads_any_key)"
SPEC_FUNCTION = r"\b\w*(?:spec|command)" + FUNCTION_FIELD + r"\b(?!\()"
BY_HANDLER = re.compile(
    rf"{SPEC_FUNCTION}\s*[!=]=(?!\s*nullptr)"
    rf"|(?<!nullptr )[!=]=\s*(?:\w+(?:\.|->))*{SPEC_FUNCTION}"
    # Whatever the variable is called, a qualified name in lower case is a function.
    rf"|{FUNCTION_FIELD}\s*[!=]=\s*&?(?!std::)(?:\w+::)+[a-z_]+\b(?![(:])"
)

PREFETCH_HOME = "base/prefetch.h"
WALK = "_ZN6raftkv4data12SnapshotScan7advanceEm"  # SnapshotScan::advance(size_t)

GTEST = re.compile(r"^TEST(?:_[FP])?\(\s*(\w+)\s*,\s*(\w+)", re.MULTILINE)
PYTEST = re.compile(r"^ +def (test_\w+)\(", re.MULTILINE)
# A test that a document names: `Suite.Case` of GoogleTest (with capital letters), or `test_case` of unittest.
NAMED_TEST = re.compile(r"`((?!(?:RAFT|JSON|BF)\.)[A-Z]\w+\.[A-Z]\w+|test_\w+)`")


def files_under(root, folders, endings):
    for folder in folders:
        for place, inner, names in os.walk(os.path.join(root, folder)):
            inner[:] = sorted(d for d in inner if d not in ("node_modules", "__pycache__"))
            for name in sorted(names):
                if name.endswith(endings):
                    yield os.path.relpath(os.path.join(place, name), root)


def read(root, path):
    with open(os.path.join(root, path), encoding="utf-8") as file:
        return file.read()


def home_of(path, homes):
    """The longest of the folders that contains the file."""
    fitting = [home for home in homes if path.startswith(home + "/")]
    return max(fitting, key=len) if fitting else None


def check_includes(root):
    for path in files_under(root, MAY_INCLUDE_ROOTS, CODE):
        for number, line in enumerate(read(root, path).splitlines(), 1):
            match = INCLUDE.match(line)
            if match:
                problem = wrong_include(path, match.group(1) == '"', match.group(2))
                if problem:
                    yield f"{path}:{number}: {problem}"


MAY_INCLUDE_ROOTS = sorted({folder.split("/")[0] for folder in MAY_INCLUDE})


def wrong_include(path, quoted, included):
    """Returns what is wrong with this line, or None."""
    if quoted:
        home = home_of(path, MAY_INCLUDE)
        if not included.startswith(("base/", *MAY_INCLUDE[home])):
            return f'{home} may not include "{included}"'
        return next(filter(None, (wrong_layer(path, included, *layers) for layers in LAYERS.items())), None)
    pure = home_of(path, PURE)
    if pure and included.startswith(PURE[pure]):
        return f"{pure} runs in the simulator and may not include <{included}>"
    for library, homes in LIBRARY_HOMES.items():
        if included.startswith(library) and home_of(path, homes) is None:
            return f"<{included}> belongs into {' or '.join(homes)} only"
    return None


def wrong_layer(path, included, parent, order):
    """Returns what is wrong if a folder of `parent` includes one above it, or None."""
    layers = [re.match(parent + r"/(\w+)/", name) for name in (path, included)]
    if not all(layers):
        return None
    own, other = (layer.group(1) for layer in layers)
    for layer in (own, other):
        if layer not in order:
            return f"{parent}/{layer} has no place in the list of layers"
    if order.index(other) > order.index(own):
        return f'{parent}/{own} may not include "{included}", which is in a higher layer'
    return None


def check_cycles(root):
    """No folder may include itself by way of others. A subfolder counts as a folder of its own."""
    includes = collections.defaultdict(dict)  # by folder, then by included folder: one line that does it
    for path in files_under(root, PRODUCT_FOLDERS, CODE):
        folder = os.path.dirname(path)
        for match in filter(None, map(INCLUDE.match, read(root, path).splitlines())):
            other = os.path.dirname(match.group(2))
            if match.group(1) == '"' and other != folder:
                includes[folder].setdefault(other, f"{path} includes {match.group(2)}")
    try:
        graphlib.TopologicalSorter(includes).prepare()
    except graphlib.CycleError as error:
        cycle = error.args[1][::-1]
        yield "include cycle between folders: " + "; ".join(includes[a][b] for a, b in zip(cycle, cycle[1:]))


def check_folder_sizes(root):
    """A unit is a source file with its header."""
    units = collections.defaultdict(set)
    for path in files_under(root, PRODUCT_FOLDERS, CODE):
        units[os.path.dirname(path)].add(os.path.splitext(path)[0])
    for folder, names in units.items():
        if len(names) > UNITS_MAX:
            yield f"{folder}: {len(names)} units; above {UNITS_MAX} a folder needs subfolders"


def check_lengths(root):
    for path in files_under(root, SOURCE_FOLDERS, CODE + (".py", ".sh", ".js")):
        lines = read(root, path).count("\n")
        if lines > LINES_MAX:
            yield f"{path}: {lines} lines; above {LINES_MAX} two ideas live in one file"


def check_words(root):
    folders = SOURCE_FOLDERS + ("docs", "docker")
    for path in [*files_under(root, folders, WRITTEN), "README.md", "CMakeLists.txt"]:
        if not os.path.exists(os.path.join(root, path)):
            yield f"{path} is missing"
            continue
        for number, line in enumerate(read(root, path).splitlines(), 1):
            match = UNFINISHED.search(line)
            if match:
                yield f"{path}:{number}: '{match.group(0)}' means unfinished work"


def read_document(root, path):
    """The text of a document. A missing document counts as empty."""
    return read(root, path) if os.path.exists(os.path.join(root, path)) else ""


def check_prefetches(root):
    for path in files_under(root, SOURCE_FOLDERS, CODE):
        if path != PREFETCH_HOME and re.search(r"\b_" + r"_builtin_prefetch\b", read(root, path)):
            yield f"{path}: a compiler may drop this prefetch; {PREFETCH_HOME} has one that it may not"


def check_streams(root):
    for path in files_under(root, ("server",), CODE):
        if path in STREAM_HOME:
            continue
        for number, line in enumerate(read(root, path).splitlines(), 1):
            match = STREAM_WORD.search(line)
            if match:
                yield f"{path}:{number}: {match.group(0)} belongs into {STREAM_HOME[1]}; use the class ByteStream"


def check_names(root):
    for path in files_under(root, ("server",), CODE):
        for number, line in enumerate(read(root, path).splitlines(), 1):
            if BY_NAME.search(line):
                yield f"{path}:{number}: a command is recognized by its name; use a field of its CommandSpec"


def check_type_names(root):
    """If two types have one name, the linker silently takes the inline functions of one for both."""
    homes = {}
    for path in files_under(root, PRODUCT_FOLDERS, CODE):
        namespaces = []
        for line in read(root, path).splitlines():
            if opened := re.fullmatch(r"namespace ?([\w:]*) \{", line):
                namespaces.append(opened[1])
            elif line.startswith("}  // namespace"):
                del namespaces[-1:]
            elif (defined := re.match(r"(?:class|struct|enum class) (\w+)(?: final)?(?: :.*)?(?: \{|(?<!;)$)", line)) and all(namespaces):
                name = "::".join([*namespaces, defined[1]])
                if homes.setdefault(name, path) != path:
                    yield f"{path}: {homes[name]} defines {name}, too: rename one"


def check_handlers(root):
    for path in files_under(root, ("server",), CODE):
        text = read(root, path)
        for match in BY_HANDLER.finditer(text):
            number = text.count("\n", 0, match.start()) + 1
            yield f"{path}:{number}: a command is recognized by a function's address; use a flag or a field of its CommandSpec"


def check_walk(server):
    """If the compiler has removed the prefetches, the walk over the dataset waits for memory at each key."""
    if platform.machine() != "x86_64":
        return
    command = ["objdump", "--disassemble=" + WALK, "--no-show-raw-insn", server]
    shown = subprocess.run(command, capture_output=True, text=True, timeout=60)
    if shown.returncode != 0 or f"<{WALK}>:" not in shown.stdout:
        yield f"{server}: {WALK} can't be disassembled: {shown.stderr.strip()}"
    elif "prefetch" not in shown.stdout:
        yield f"{server}: SnapshotScan::advance has no prefetch: see {PREFETCH_HOME}"


def check_waits(server):
    """A wait on the wall clock lasts longer if that clock is set back."""
    calls = subprocess.check_output(["nm", "--dynamic", "--undefined-only", server], text=True, timeout=60)
    if "pthread_cond_timedwait" in calls:
        yield f"{server}: a condition variable waits on the wall clock; see CLOCKWAIT in scripts/cmake/RaftkvBuild.cmake"


def check_linking(server):
    """Debuggers and profilers match a core dump with its program by the build ID. Each library becomes a package's dependency."""
    if "Build ID" not in subprocess.check_output(["readelf", "--notes", server], text=True, timeout=60):
        yield f"{server}: no build ID; see --build-id in scripts/cmake/RaftkvBuild.cmake"
    # The exit code is also 1 for any unused library, so only the error output reveals a failure.
    unused = subprocess.run(["ldd", "--unused", server], capture_output=True, text=True, timeout=60)
    if unused.stderr:
        yield f"{server}: ldd failed: {unused.stderr.strip()}"
    if "libabsl" in unused.stdout:
        yield f"{server}: loads libraries that it does not use; see --as-needed in scripts/cmake/RaftkvBuild.cmake"


def check_flags(root):
    """Each flag that is not a setting must have a row in docs/operating/configuration.md, and each row must be such a flag."""
    flags = set()
    for path in files_under(root, ("server",), (".cc",)):
        flags |= set(FLAG.findall(read(root, path)))
    rows = set(re.findall(r"^\| `--(\w+)`", read_document(root, "docs/operating/configuration.md"), re.MULTILINE))
    for flag in sorted(flags - rows):
        yield f"docs/operating/configuration.md: no row for --{flag}"
    for flag in sorted(rows - flags):
        yield f"docs/operating/configuration.md: --{flag} is no flag of the server"
    if not flags:
        yield "server: no flag is defined anywhere; did their form change?"


def check_named_tests(root):
    """Each test that a document names must exist."""
    tests = set()
    for path in files_under(root, ("tests",), (".cc", ".py")):
        text = read(root, path)
        tests |= {f"{suite}.{name}" for suite, name in GTEST.findall(text)}
        tests |= set(PYTEST.findall(text))
    for path in files_under(root, ("docs",), (".md",)):
        for name in NAMED_TEST.findall(read(root, path)):
            if name not in tests:
                yield f"{path}: there is no test {name}"


def check_printed(root, command, what):
    """The copy in docs/ must be the same as what the command prints."""
    flag, document = f"--print_{what}_md", f"docs/reference/{what}.md"
    printed = subprocess.run([*command, flag], capture_output=True, text=True, timeout=60)
    if printed.returncode != 0:
        yield f"{' '.join(command)} {flag} ended with {printed.returncode}: {printed.stderr.strip()}"
    elif printed.stdout != read_document(root, document):
        yield f"{document} is out of date: {' '.join(command)} {flag} > {document}"


def problems(root, server=None, optimized=False):
    yield from check_includes(root)
    yield from check_cycles(root)
    yield from check_lengths(root)
    yield from check_folder_sizes(root)
    yield from check_words(root)
    yield from check_prefetches(root)
    yield from check_streams(root)
    yield from check_names(root)
    yield from check_type_names(root)
    yield from check_handlers(root)
    yield from check_flags(root)
    yield from check_named_tests(root)
    yield from check_docs.problems(root)
    if server:
        for what in ("commands", "metrics", "settings"):
            yield from check_printed(root, [server], what)
        yield from check_printed(root, [sys.executable, os.path.join(root, "packaging/manuals.py"), os.path.dirname(server)], "cli")
    if optimized:
        yield from check_walk(server)
        yield from check_waits(server)
        yield from check_linking(server)
