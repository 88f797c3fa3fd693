"""The code and the rules of docs/using/change-stream-recipes.md, as they are written."""

import types

from tests.harness.pages import blocks_of

PAGE = "../using/change-stream-recipes.md"
RULES = {}  # the words of RAFT.CHANGES SET, by stream
recipes = types.ModuleType("recipes")

for heading in ("Common code", "Watching a prefix"):
    [code] = blocks_of(PAGE, heading)
    exec(compile(code, heading, "exec"), vars(recipes))
for heading in ("Keeping a copy in SQLite", "Watching configuration", "Service discovery", "Cleaning up after expired sessions", "Leader election"):
    rule, code = blocks_of(PAGE, heading)
    exec(compile(code, heading, "exec"), vars(recipes))
    RULES[rule.split()[2]] = rule.split()
