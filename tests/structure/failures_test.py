"""The last lines of scripts/test.sh must name the failed tests, with their assertions."""

import os
import sys
import unittest
from xml.sax.saxutils import escape

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "..", "..", "scripts", "dev"))
import failures

GTEST = """\
[ RUN      ] Words.AreRight
[       OK ] Words.AreRight (0 ms)
[ RUN      ] Words.AreWrong
/tree/words_test.cc:12: Failure
Expected equality of these values:
  word
    Which is: "b"
  "a"

[  FAILED  ] Words.AreWrong (0 ms)
[----------] 2 tests from Words (0 ms total)
"""

UNITTEST = """\
test_fine (__main__.Words) ... ok
test_words (__main__.Words) ... FAIL

======================================================================
FAIL: test_words (__main__.Words)
----------------------------------------------------------------------
Traceback (most recent call last):
  File "/tree/words_test.py", line 7, in test_words
    self.assertEqual(word, "a")
AssertionError: 'b' != 'a'

----------------------------------------------------------------------
Ran 2 tests in 0.001s

FAILED (failures=1)
"""


def report(outputs, ends):
    console = "The following tests did not run:\n\t  9 - old (Skipped)\n\nThe following tests FAILED:\n"
    console += "".join(f"\t  {i} - {name} ({end})\n" for i, (name, end) in enumerate(ends.items(), 1))
    cases = (f'<testcase name="{name}"><system-out>{escape(out)}</system-out></testcase>' for name, out in outputs.items())
    return list(failures.report(console, f"<testsuite>{''.join(cases)}</testsuite>"))


class Failures(unittest.TestCase):
    def test_an_assertion_of_googletest_is_shown_with_its_test(self):
        lines = report({"good": "secret", "words_test": GTEST}, {"words_test": "Failed"})
        self.assertEqual(lines[:3], ["words_test: Failed", "    [ RUN      ] Words.AreWrong", "    /tree/words_test.cc:12: Failure"])
        self.assertEqual(lines[-1], '      "a"')

    def test_an_assertion_of_unittest_is_shown_with_its_place(self):
        lines = report({"integration.words": UNITTEST}, {"integration.words": "Failed"})
        self.assertEqual(lines[1], "    FAIL: test_words (__main__.Words)")
        self.assertIn("    AssertionError: 'b' != 'a'", lines)
        self.assertNotIn("    FAILED (failures=1)", lines)

    def test_a_long_traceback_keeps_the_lines_of_the_test(self):
        def frames(file, count):
            return "".join(f'  File "/tree/{file}", line {i}, in f\n    return f()\n           ^^^\n' for i in range(count))

        cause = f"{frames('wire.py', 1)}TimeoutError\n\nDuring handling of the above exception, another exception occurred:\n\n"
        effect = f"Traceback (most recent call last):\n{frames('words_test.py', 2)}{frames('wire.py', 9)}"
        lines = report({"words": UNITTEST.replace("  File", cause + effect + "  File")}, {"words": "Failed"})
        for number in range(2):
            self.assertIn(f'      File "/tree/words_test.py", line {number}, in f', lines)
        self.assertIn("    AssertionError: 'b' != 'a'", lines)

    def test_a_test_without_assertions_shows_its_last_lines(self):
        output = "\n".join(map(str, range(1000)))
        lines = report({"slow": output}, {"slow": "Timeout"})
        self.assertEqual((lines[0], lines[-1], len(lines)), ("slow: Timeout", "    999", failures.LINES_MAX + 1))

    def test_many_and_long_failures_are_cut(self):
        long = GTEST.replace('  "a"\n', "value\n" * 1000 + '  "a"\n')
        lines = report({"words_test": long * 50}, {"words_test": "Failed"})
        self.assertLess(len(lines), 100)
        self.assertIn('      "a"', lines)
        self.assertEqual(lines[-1], "    ... and 45 more")


if __name__ == "__main__":
    unittest.main()
