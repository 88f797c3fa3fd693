"""The list of release checks, and their runner with fake checks in a temporary repository."""

import fnmatch
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from scripts.dev.release_checks import AREAS, GATE, PROBES, RECORD, ROOT, TOOLCHAIN, VERSION_FILE, Check, all_checks, rotation

# The runner kills all of its children, so it needs a process of its own.
RUNNER = """
from scripts.dev.release_checks import PROBES, Check, main
PROBES["a mainframe"] = "false"
raise SystemExit(main({!r}))
"""
# Keeps the runner within Popen() until an interrupt has arrived.
SLOW_START = """
import signal, subprocess, time
class Popen(subprocess.Popen):
    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        while options.get("start_new_session") and not signal.sigpending():
            time.sleep(0.01)
subprocess.Popen = Popen
"""
# Unlike a shell's trap, sigwait() cannot miss a signal that arrives while a child exits.
ENDLESS = """
import pathlib, signal, subprocess
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
subprocess.Popen("echo $$ >build/pid; exec sleep 600", shell=True, start_new_session=True)
signal.sigwait([signal.SIGINT])
pathlib.Path("build/ran").write_text("cleanup")
"""
CAMPAIGN = Check("campaign", "consensus", "echo {} >>build/ran && [[ ! -e build/broken ]]", sizes=("full", "short"))


class TheList(unittest.TestCase):
    def test_commands_use_existing_files_and_documented_flags(self):
        for check in all_checks():
            self.assertLessEqual(set(check.needs), set(PROBES))
            command = f"{check.command_for('full')} && {check.command_for('short')}"
            self.assertNotIn("pytest", command, "only scripts/test.sh fails a case that lacks a prerequisite")
            for path in re.findall(r"[\w/]+\.(?:sh|py)\b", command):
                self.assertTrue((ROOT / path).exists(), path)
            # upgrade.sh passes its flags on to chaos.sh.
            command = re.sub(r"upgrade.sh( --from \w+)?", "chaos.sh", command)
            for script, arguments in re.findall(r"(scripts/dev/\w+\.sh)([^&]*)", command):
                for flag in re.findall(r"--[\w-]+", arguments):
                    self.assertIn(flag, (ROOT / script).read_text(), check.name)

    def test_names_are_unique_and_each_release_has_an_upgrade(self):
        names = [check.name for check in all_checks()]
        self.assertCountEqual(names, set(names))
        releases = (ROOT / "CHANGELOG.md").read_text().count("\nReleased from commit")
        self.assertEqual(sum(bool(re.fullmatch(r"upgrade-[\d.]+", name)) for name in names), releases)

    def test_each_path_of_an_area_exists(self):
        self.assertEqual({check.area for check in all_checks()}, {GATE, *AREAS})
        files = [str(file.relative_to(ROOT)) for top in ROOT.iterdir() if not top.name.startswith(("build", "."))
                 for file in (top, *top.rglob("*"))]
        for path in {TOOLCHAIN, VERSION_FILE, *" ".join(AREAS.values()).split()}:
            self.assertTrue(fnmatch.filter(files, path), path)

    def test_the_gate_upgrades_from_the_previous_release(self):
        previous = re.search(r"^## (\S+).*\n\s*Released from", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)[1]
        self.assertCountEqual([check.name for check in all_checks() if check.area == GATE],
                              ["tests", "asan", "tsan", "simulator", "chaos", f"upgrade-{previous}", "redis-suite", "packages"])

    def test_a_week_runs_the_gate_every_night_and_each_other_check_once(self):
        checks = list(all_checks())
        week = [check for weekday in range(1, 8) for check in rotation(checks, weekday)]
        for check in checks:
            self.assertEqual(week.count(check), 7 if check.area == GATE else 1, check.name)


class TheRunner(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.checks = [CAMPAIGN]
        self.shell("git init -q && mkdir build scripts && touch build/ran source && echo '/build*' >.gitignore")
        (self.root / "scripts/bootstrap.sh").symlink_to("/bin/true")
        self.commit = self.make_commit()

    def shell(self, command):
        return subprocess.check_output(command, shell=True, cwd=self.root, text=True)

    def make_commit(self):
        self.shell("git add . && git -c user.name=Test -c user.email=test@example.com commit -qm Test --allow-empty --no-gpg-sign -n")
        return self.shell("git rev-parse HEAD")[:8]

    def start(self, *arguments, prelude=""):
        environment = {**os.environ, "PYTHONPATH": str(ROOT), "RAFTKV_BUILD_DIR": "elsewhere"}
        return subprocess.Popen([sys.executable, "-Bc", prelude + RUNNER.format(self.checks), *arguments], cwd=self.root,
                                env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def expect(self, code, *arguments):
        runner = self.start(*arguments)
        output = runner.communicate()[0]
        self.assertEqual(runner.returncode, code, output)
        self.assertNotIn("Traceback", output)
        return output

    def ran(self):
        return (self.root / "build/ran").read_text().split()

    def test_a_pass_counts_only_for_its_commit(self):
        self.expect(0)
        self.expect(0)
        self.expect(0, "--short")
        self.assertEqual(self.ran(), ["full"])
        self.make_commit()
        self.assertRegex(self.expect(3, "--status"), rf"not run +{self.commit} \(full\)")
        self.expect(0)
        self.assertEqual(self.ran(), ["full", "full"])

    def test_a_short_pass_does_not_count_as_a_full_one(self):
        self.assertIn(f"{self.commit} (short)", self.expect(0, "--short"))
        self.expect(0)
        self.assertEqual(self.ran(), ["short", "full"])

    def test_a_failure_is_hidden_neither_by_an_earlier_pass_nor_by_a_short_one(self):
        self.expect(0)
        self.shell("touch build/broken")
        self.expect(1, "--again")
        self.expect(1, "--status")
        self.shell("rm build/broken")
        self.expect(1, "--short")
        self.assertIn("failed in build-checks/campaign.2.log", self.expect(0))

    def test_a_dirty_tree_counts_for_no_commit(self):
        self.shell("touch untracked")
        self.expect(3)
        self.shell("touch build/broken")
        self.expect(1)
        self.shell("rm untracked")
        self.assertIn("never", self.expect(3, "--status"))

    def test_an_edit_during_a_check_voids_it_even_if_reverted(self):
        self.checks = [Check("edit", "consensus", "echo edit >source && git checkout source")]
        self.assertRegex(self.expect(3), "never +last run on a modified tree")

    def test_a_check_that_cannot_run_is_not_a_pass(self):
        self.checks = [CAMPAIGN._replace(needs=("a mainframe",))]
        self.assertRegex(self.expect(3), "not run +never +needs a mainframe")
        self.assertEqual(self.ran(), [])

    def test_a_failure_is_logged_and_does_not_stop_later_checks(self):
        self.checks = [Check("bad", "consensus", "echo $((6 * 7)) && false"), CAMPAIGN]
        self.assertIn("1 passed, 1 failed, 0 not run", self.expect(1))
        self.assertIn("42", (self.root / "build-checks/bad.1.log").read_text())

    def test_checks_are_selected_by_name(self):
        self.checks.append(Check("bad", "consensus", "false"))
        self.expect(0, "camp*")
        self.assertIn("there is no check 'typo'", self.expect(2, "campaign", "typo"))
        self.assertIn("there is no check 'campaign'", self.expect(2, "--gate", "campaign"))
        self.assertIn("there is no check 'campaign'", self.expect(2, "--night", "1", "campaign"))

    def test_a_check_requires_its_prerequisites_and_ignores_other_builds(self):
        self.checks = [Check("environment", "consensus", "[[ $RAFTKV_REQUIRE_PREREQUISITES == 1 && ! -v RAFTKV_BUILD_DIR ]]")]
        self.expect(0)

    def test_the_matrix_has_a_job_for_each_image(self):
        self.checks = [Check("twice", "consensus", "", images=("a", "b")), Check("local", "consensus", "", images=())]
        jobs = json.loads(self.expect(0, "--matrix"))
        self.assertEqual([(job["name"], job["image"]) for job in jobs], [("twice", "a"), ("twice", "b")])

    def change(self, path):
        self.shell(f"mkdir -p $(dirname {path}) && echo change >>{path}")
        return self.make_commit()

    def due(self):
        return [line.split()[0] for line in self.expect(0, "--due", "--list").splitlines()]

    def test_the_gate_runs_only_its_checks_in_their_short_form_at_each_commit(self):
        self.checks = [CAMPAIGN._replace(area=GATE), Check("bad", "consensus", "false")]
        self.expect(0, "--gate")
        self.change("README.md")
        self.expect(3, "--gate", "--status")
        self.expect(0, "--gate")
        self.assertEqual(self.ran(), ["short", "short"])
        self.assertEqual(self.due(), ["bad"])

    def test_a_check_is_due_until_it_has_passed_since_its_area_or_script_changed(self):
        self.checks.append(Check("suite", "commands", ": scripts/dev/suite.sh scripts/test.sh"))
        self.assertEqual(self.due(), ["campaign", "suite"])
        for path, due in (("README.md", []), (VERSION_FILE, []), ("raft/node.cc", ["campaign"]),
                          ("scripts/dev/suite.sh", ["suite"]), ("scripts/test.sh", ["suite"])):
            self.expect(0, "--due")
            self.change(path)
            self.assertEqual(self.due(), due, path)
        self.assertEqual(self.ran(), ["short", "short"])

    def test_another_compiler_makes_a_check_due(self):
        self.expect(0, "--due")
        self.change(TOOLCHAIN)
        self.assertEqual(self.due(), ["campaign"])

    def test_a_later_failure_makes_a_check_due_again(self):
        self.expect(0)
        self.change("README.md")
        self.shell("touch build/broken")
        self.expect(1)
        self.change("README.md")
        self.assertEqual(self.due(), ["campaign"])

    def test_a_short_pass_at_a_later_commit_does_not_clear_a_full_failure(self):
        self.shell("touch build/broken")
        self.expect(1)
        self.shell("rm build/broken")
        self.change("README.md")
        self.assertIn("failed in build-checks/campaign.1.log", self.expect(1, "--due"))
        self.assertEqual(self.due(), ["campaign"])
        self.expect(0)
        self.assertEqual(self.due(), [])

    def test_the_record_needs_the_gate_and_tells_another_clone_what_is_due(self):
        self.checks = [CAMPAIGN, Check("never", "models", "true"), Check("tests", GATE, "true")]
        self.expect(0, "--short", "campaign", "tests")
        release = self.change(RECORD)
        self.assertIn("the gate has not passed at this commit: tests", self.expect(1, "--record"))
        self.expect(0, "--gate")
        self.assertIn("still due: `never`", self.expect(3, "--record"))
        self.assertEqual((self.root / RECORD).read_text().splitlines()[-3:],
                         [f"| `{release}` | `tests` |", f"| `{self.commit}` | `campaign` (short) |", "| still due | `never` |"])
        self.shell("rm -r build-checks")
        self.make_commit()
        self.assertEqual(self.due(), ["never"])
        self.change("raft/node.cc")
        self.assertEqual(self.due(), ["campaign", "never"])

    def test_no_record_is_written_while_a_check_is_failing(self):
        self.checks = [Check("bad", "models", "false"), Check("tests", GATE, "true")]
        self.change(RECORD)
        self.expect(1)
        self.assertIn("these checks have failed: bad", self.expect(1, "--record"))
        self.assertEqual(self.shell("git status --porcelain"), "")

    def test_an_interrupted_check_cleans_up_and_leaves_no_daemon(self):
        self.check_interrupt()

    def test_a_check_that_is_interrupted_while_it_starts_cleans_up_too(self):
        self.check_interrupt(SLOW_START)

    def check_interrupt(self, prelude=""):
        os.mkfifo(self.root / "build/pid")
        self.checks = [Check("endless", "consensus", f"exec {sys.executable} -c '{ENDLESS}'")]
        runner = self.start(prelude=prelude)
        pid = int((self.root / "build/pid").read_text())
        runner.send_signal(signal.SIGINT)
        runner.communicate()
        self.assertEqual(runner.returncode, 130)
        self.assertEqual(self.ran(), ["cleanup"])
        self.assertRaises(ProcessLookupError, os.kill, pid, 0)
        self.assertIn("never", self.expect(3, "--status"))
