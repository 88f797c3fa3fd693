"""The commands on the pages for operators, so that tests run them as they are written."""

import re
from pathlib import Path

from tests.harness.cluster import ROOT


def section_of(page, heading):
    """The text from a heading to the next one."""
    text = Path(ROOT, "docs/operating", page).read_text(encoding="utf-8")
    return re.search(rf"^#+ {re.escape(heading)}\n((?:```.*?^```|[^\n]*\n)*?)(?=^#+ |\Z)", text, re.MULTILINE | re.DOTALL)[1]


def blocks_of(page, heading):
    """The blocks of code below a heading. Callers unpack them, so a new block can't go untested."""
    return re.findall(r"^```(?:python|js|ruby)?\n(.*?)^```", section_of(page, heading), re.MULTILINE | re.DOTALL)


def commands_in(session):
    """The commands of a block that also shows their output."""
    return "".join(re.findall(r"^\$ (.*\n)", session, re.MULTILINE))


def steps_in(session):
    """The same commands, each with its output."""
    return re.findall(r"^\$ (.*)\n((?:(?!\$ ).*\n)*)", session, re.MULTILINE)


def filled(commands, replacements):
    """The commands with real values in place of the page's examples."""
    pattern = "|".join(map(re.escape, sorted(replacements, key=len, reverse=True)))
    return re.sub(pattern, lambda found: str(replacements[found[0]]), commands)
