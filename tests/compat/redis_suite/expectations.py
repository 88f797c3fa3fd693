"""The tests of Redis or Valkey that are expected to fail, and the reasons."""

KINDS = ("fails", "may fail", "skipped", "left out")


class Expectations:
    """Lines of the form `unit | test | kind | reason`. A `skipped` test would hang or end the run. `left out` is a
    whole unit, whose test is `*`."""

    def __init__(self, *paths):
        self.entries = {}
        for path in paths:
            self._read(path)

    def _read(self, path):
        with open(path) as file:
            for number, line in enumerate(file, 1):
                line = line.strip()
                if not line or line.startswith("#"):
                    continue
                unit, rest = line.split(" | ", 1)
                name, kind, reason = rest.rsplit(" | ", 2)
                if kind not in KINDS or not reason:
                    raise SystemExit(f"{path}:{number}: not 'unit | test | kind | reason'; a kind is one of {KINDS}")
                self.entries[unit, name] = (kind, reason)

    def of(self, unit, kind):
        return [name for (where, name), entry in self.entries.items() if where == unit and entry[0] == kind]

    def skipped(self, unit):
        return self.of(unit, "skipped")

    def left_out(self, unit):
        """The reason why the whole unit is left out, or None."""
        kind, reason = self.entries.get((unit, "*"), (None, None))
        return reason if kind == "left out" else None

    def compare(self, unit, outcome):
        """The differences from the expectations: the name of each test, and lines about it."""
        known = {*self.of(unit, "fails"), *self.of(unit, "may fail")}
        surprises = {name: details for name, details in outcome.failed.items() if name not in known}
        for name in self.of(unit, "fails"):
            if name not in outcome.failed:
                surprises[name] = ["is expected to fail and did not: take it off the list"]
        return surprises
