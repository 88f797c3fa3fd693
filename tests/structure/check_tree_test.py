"""Tests that the checks of the source tree find errors."""

import hashlib
import os
import tempfile
import unittest

from tests.structure import check_docs, check_tree


class Tree(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = folder.name
        self.write("server/config.cc", 'DEFINE_string(listen, "127.0.0.1:7001", "help");\n')
        self.write("docs/operating/configuration.md", "| `--listen` | x |\n")
        self.write("README.md", "fine\n")
        self.write("CMakeLists.txt", "fine\n")

    def write(self, path, text):
        path = os.path.join(self.root, path)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)

    def found(self):
        return list(check_tree.problems(self.root))

    def test_a_good_tree_has_no_problem(self):
        self.write("raft/node.cc", '#include "raft/node.h"\n#include <vector>\n')
        self.write("storage/log/rocksdb/store.h", '#include "raft/types.h"\n#include <rocksdb/db.h>\n')
        self.write("server/net/listener.h", '#include <uv.h>\n#include "resp/request_parser.h"\n')
        self.write("client/cli/cli.cc", '#include <hiredis/hiredis.h>\n#include "client/cli/cli.h"\n')
        self.assertEqual(self.found(), [])

    def test_two_types_may_share_a_name_only_in_different_namespaces(self):
        self.write("raft/a.h", "namespace raft {\nclass Log {\n};\n}  // namespace raft\n")
        self.write("raft/b.cc", "namespace raft {\nclass Log;\nnamespace {\nclass Log {};\n}  // namespace\n")
        self.assertEqual(self.found(), [])
        self.write("raft/c.h", "namespace raft {\nstruct Log : Base {};\n}  // namespace raft\n")
        self.assertIn("defines raft::Log, too", self.found()[0])

    def test_a_folder_of_the_server_includes_only_lower_layers(self):
        self.write("server/peer/transport/link.h", '#include "server/net/sockets.h"\n#include "server/peer/frame.h"\n')
        self.assertEqual(self.found(), [])
        self.write("server/net/sockets.h", '#include "server/peer/frame.h"\n')
        self.assertIn("higher layer", self.found()[0])
        self.write("server/net/sockets.h", '#include "server/novel/thing.h"\n')
        self.assertIn("server/novel has no place", self.found()[0])

    def test_a_folder_of_the_replica_includes_only_lower_layers(self):
        self.write("server/replica/apply/high.h", '#include "server/replica/state/low.h"\n')
        self.assertEqual(self.found(), [])
        self.write("server/replica/state/low.h", '#include "server/replica/write/middle.h"\n')
        self.assertIn("higher layer", self.found()[0])

    def test_an_include_cycle_between_folders_is_found(self):
        self.write("raft/top.h", '#include "raft/other.h"\n#include "raft/middle/b.h"\n')
        self.write("raft/middle/b.h", '#include "raft/low/c.h"\n')
        self.assertEqual(self.found(), [])
        self.write("raft/low/c.cc", '#include "raft/other.h"\n')
        (problem,) = self.found()
        self.assertIn("include cycle", problem)
        self.assertIn("raft/top.h includes raft/middle/b.h", problem)
        self.assertIn("raft/low/c.cc includes raft/other.h", problem)

    def test_a_folder_with_too_many_units_is_found(self):
        for number in range(check_tree.UNITS_MAX):
            self.write(f"raft/part{number}.h", "")
            self.write(f"raft/part{number}.cc", "")
        self.assertEqual(self.found(), [])
        self.write("raft/one_more.h", "")
        self.assertIn("needs subfolders", self.found()[0])

    def test_a_prefetch_that_may_be_dropped_is_found(self):
        hint = "  _" + "_builtin_prefetch(entry);\n"
        self.write("base/prefetch.h", hint)
        self.assertEqual(self.found(), [])
        self.write("storage/data/table.cc", hint)
        self.assertEqual(len(self.found()), 1)
        self.assertIn("storage/data/table.cc", self.found()[0])

    def test_a_connection_past_the_byte_stream_is_found(self):
        ways = ("uv_tcp_t tcp;", "uv_stream_t* to", "uv_try_write(", "uv_read_start(", "uv_connect_t", "uv_listen(")
        for way in ways:
            self.write("server/net/byte_stream.h", way)
            self.write("server/net/byte_stream.cc", way)
            self.write("tests/support/net_kit.h", way)
            self.write("server/http/http_server.cc", "uv_timer_t timer_; uv_close(timer); uv_ip4_addr(name);\n")
            self.assertEqual(self.found(), [])
            self.write("server/http/http_server.cc", f"int x;\n{way}\n")
            with self.subTest(way=way):
                found = self.found()
                self.assertEqual(len(found), 1, found)
                self.assertTrue(found[0].startswith("server/http/http_server.cc:2: uv_"), found)

    def test_a_command_that_is_recognized_by_its_handler_or_name_is_found(self):
        allowed = (
            "spec.data != nullptr",
            "spec->local ==\n    nullptr",
            "call.session == 0",
            "handle->data == this",
            "spec.reads_any_key(args) == other",
            "spec.operation == StateOperation::kChangeUsers",
        )
        self.write("server/session/session.cc", ";\n".join(allowed))
        self.assertEqual(self.found(), [])
        refused = (
            "spec.local == auth",
            "call.spec->validate !=\n    validate_setting",
            "auth == spec.local",
            "flush->data == generic::flushall",
            "one.local != &server::debug",
            "spec.secret == is_secret_of_change",
            'spec.name == std::string_view("get")',
        )
        for comparison in refused:
            self.write("server/session/session.cc", f"int x;\nreturn {comparison};\n")
            with self.subTest(comparison=comparison):
                found = self.found()
                self.assertEqual(len(found), 1, found)
                self.assertTrue(found[0].startswith("server/session/session.cc:2: a command is recognized by"), found)

    def test_a_program_without_the_walk_is_found(self):
        found = list(check_tree.check_walk("/bin/true"))
        self.assertEqual(len(found), 1)
        self.assertIn("can't be disassembled", found[0])

    def test_each_forbidden_include_is_found(self):
        wrong = [
            ("raft/node.cc", '"storage/log/log_store.h"'),
            ("raft/node.cc", '"resp/reply_writer.h"'),
            ("raft/node.cc", '"server/config.h"'),
            ("resp/parser.cc", '"raft/types.h"'),
            ("storage/log/store.cc", '"server/config.h"'),
            ("storage/log/store.cc", '"resp/reply_writer.h"'),
            ("storage/data/table.h", '"raft/types.h"'),
            ("storage/data/table.h", '"storage/log/log_store.h"'),
            ("storage/data/table.h", '"resp/reply_writer.h"'),
            ("server/command/strings/commands.cc", '"server/replica/replica.h"'),
            ("server/command/strings/commands.cc", '"storage/log/log_store.h"'),
            ("server/command/generic/dump.cc", '"storage/snapshot/snapshot_store.h"'),
            ("storage/snapshot/job.cc", '"storage/log/log_store.h"'),
            ("storage/snapshot/job.cc", '"raft/node.h"'),
            ("client/cli/commands/import.cc", '"storage/snapshot/snapshot_store.h"'),
            ("server/command/strings/commands.cc", "<uv.h>"),
            ("server/replica/replica.cc", '"server/net/listener.h"'),
            ("server/replica/replica.cc", "<uv.h>"),
            ("server/replica/replica.cc", "<rocksdb/db.h>"),
            ("server/net/listener.cc", "<rocksdb/db.h>"),
            ("server/net/listener.cc", '"client/client.h"'),
            ("server/net/listener.cc", '"tests/sim/world.h"'),
            ("server/net/listener.cc", "<hiredis/hiredis.h>"),
            ("client/cli/cli.cc", '"server/config.h"'),
            ("client/cli/cli.cc", '"resp/reply_writer.h"'),
            ("client/migrate/cutover.cc", '"client/cli/flags/flags.h"'),
            ("client/transfer/spool.cc", '"client/migrate/target.h"'),
            ("raft/node.cc", "<uv.h>"),
            ("raft/node.cc", '"node.h"'),
        ]
        for path, included in wrong:
            with self.subTest(path=path, included=included):
                self.write(path, f"#pragma once\n  #  include {included}\n")
                found = self.found()
                self.assertEqual(len(found), 1, found)
                self.assertTrue(found[0].startswith(f"{path}:2: "), found)
                os.remove(os.path.join(self.root, path))

    def test_a_named_test_that_is_not_there_is_found(self):
        self.write("tests/unit/log_test.cc", "TEST(Log, IsCut) {\nTEST_F(Disk,\n       Fails) {\n")
        self.write("tests/chaos/x_test.py", "class A:\n    def test_it_works(self):\n")
        self.write("docs/internals/testing.md", "`Log.IsCut`, `Disk.Fails`, `test_it_works`, `log_test.cc`\n")
        self.assertEqual(self.found(), [])
        self.write("docs/internals/testing.md", "`Log.Grows`, `test_it_fails`\n")
        self.assertEqual(len(self.found()), 2)

    def test_a_link_without_its_page_or_heading_is_found(self):
        self.write("docs/using/a.md", "# A\n\n## The `SET` command, again\n\n```\n# comment\n[x](y)\n```\n")
        self.write("README.md", "[a](docs/using/a.md#the-set-command-again) [b](https://example.org/x) [c](docs)\n")
        self.assertEqual(self.found(), [])
        self.write("README.md", "[a](docs/using/a.md#comment) [b](b.md) [c\nd](#nowhere)\n")
        self.assertEqual(len(self.found()), 3)

    def test_a_page_that_code_names_must_exist(self):
        self.write("raft/node.cc", "// See docs/" + "gone.md.\n")
        self.assertEqual(len(self.found()), 1)
        self.write("docs/" + "gone.md", "# Back\n")
        self.assertEqual(self.found(), [])

    def test_a_page_that_is_too_long_or_not_in_the_index_is_found(self):
        self.write("docs/README.md", "[c](operating/configuration.md) [a](a.md)\n")
        self.write("docs/a.md", "\n" * check_docs.PAGE_LINES_MAX)
        self.assertEqual(self.found(), [])
        self.write("docs/a.md", "\n" * (check_docs.PAGE_LINES_MAX + 1))
        self.write("docs/b.md", "# B\n")
        self.assertEqual(len(self.found()), 2)

    def test_a_long_file_is_found(self):
        self.write("raft/node.cc", "\n" * check_tree.LINES_MAX)
        self.assertEqual(self.found(), [])
        self.write("raft/node.cc", "\n" * (check_tree.LINES_MAX + 1))
        self.assertEqual(len(self.found()), 1)

    def test_unfinished_work_is_found_anywhere(self):
        for path in ("raft/node.cc", "scripts/x.sh", "README.md", "docs/architecture.md", "tests/harness/node/a.js"):
            for word in ("TO" + "DO", "FIX" + "ME", "X" + "XX", "HA" + "CK", "Not" + " Implemented"):
                with self.subTest(path=path, word=word):
                    self.write(path, f"fine\n# {word}: later\n")
                    self.assertEqual(len(self.found()), 1)
                    self.write(path, "fine\n")

    def test_flags_and_their_rows_must_agree(self):
        self.write("server/config.cc", 'DEFINE_string(listen, "", "h");\nDEFINE_uint64(new_flag, 1, "h");\n')
        self.assertEqual(self.found(), ["docs/operating/configuration.md: no row for --new_flag"])
        self.write("server/config.cc", "int main() {}\n")
        self.assertEqual(len(self.found()), 2)

    def test_a_printed_document_that_is_out_of_date_is_found(self):
        server = os.path.join(self.root, "fake-server")
        self.write("fake-server", "#!/bin/sh\necho $1\n")
        os.chmod(server, 0o755)
        self.write("packaging/manuals.py", "print('cli')\n")
        self.write("docs/reference/cli.md", "cli\n")
        self.write("docs/reference/commands.md", "--print_commands_md\n")
        self.write("docs/reference/metrics.md", "--print_metrics_md\n")
        self.write("docs/reference/settings.md", "--print_settings_md\n")
        self.assertEqual(list(check_tree.problems(self.root, server)), [])
        for count, page in enumerate(("cli", "commands", "metrics", "settings"), 1):
            self.write(f"docs/reference/{page}.md", "old\n")
            self.assertEqual(len(list(check_tree.problems(self.root, server))), count)

    def test_a_diagram_that_is_out_of_date_is_found(self):
        self.write("docs/a.dot", "old")
        self.write("docs/a.svg", hashlib.sha256(b"old").hexdigest())
        self.assertEqual(self.found(), [])
        self.write("docs/a.dot", "new")
        self.assertEqual(self.found(), ["docs/a.svg is out of date: run scripts/dev/diagrams.sh"])
