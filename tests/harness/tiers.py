"""The tiers of the test cases (docs/internals/testing.md)."""

import functools
import re

TIERS = ("quick", "ci", "timing", "long")


def tier_of(markers):
    """`markers`: the names of a case's markers, from the method's to the module's. The closest one decides, except that
    `timing` always overrides `quick` and `ci`, and never `long`."""
    tier = next((name for name in markers if name in TIERS and name != "timing"), "ci")
    return "timing" if "timing" in markers and tier != "long" else tier


@functools.cache
def tiers_in(path):
    """The tiers in which a file may have cases. The file is not imported, because it may need the packages of another tier."""
    text = path.read_text(encoding="utf-8")
    marker = rf"pytest\.mark\.({'|'.join(TIERS)})\b"
    of_module = re.findall(marker, "".join(re.findall(r"^pytestmark = (?:\[[^]]*|.*)", text, re.MULTILINE)))
    return {tier_of(of_module), *re.findall("@" + marker, text)}
