"""Compares the rows of a sink with those of the source, and reports the smallest example of a mismatch."""
from collections import Counter


class Mismatch(AssertionError):
    """Source and sink do not agree."""


def abbreviate(value):
    text = repr(value)
    return text if len(text) <= 200 else f"{text[:150]}… ({len(text)} characters)"


class RowChecker:
    def __init__(self, names, key):
        self.names, self.key_indexes = names, [names.index(name) for name in key]

    def key(self, row):
        return tuple(row[index] for index in self.key_indexes)

    def describe(self, row):
        return {name: abbreviate(value) for name, value in zip(self.names, row)}

    def assert_same(self, expected, actual):
        """Checks that both sides have the same rows, equally often, in any order."""
        missing, extra = Counter(expected) - Counter(actual), Counter(actual) - Counter(expected)
        if not missing and not extra:
            return
        counts = f"{len(expected)} rows are in the source, {len(actual)} in the sink; {missing.total()} are only there, {extra.total()} only here"
        if self.key_indexes and missing and extra:
            extra_by_key = {self.key(row): row for row in extra}
            changed = [(row, extra_by_key[self.key(row)]) for row in missing if self.key(row) in extra_by_key]
            fields = [(len(repr((a, b))), name, a, b) for old, new in changed for name, a, b in zip(self.names, old, new) if a != b]
            if fields:
                _, name, a, b = min(fields, key=lambda field: field[0])
                raise Mismatch(f"{counts}; {name} is {abbreviate(a)} in the source, {abbreviate(b)} in the sink")
        side, rows = ("source", missing) if missing else ("sink", extra)
        row = min(rows, key=lambda row: len(repr(row)))
        raise Mismatch(f"{counts}; only the {side} has {rows[row]} × {self.describe(row)}")

    def assert_latest(self, expected, actual):
        """Checks that no row arrived twice, and that the last row of each key equals the source's."""
        duplicates = [row for row, count in Counter(actual).items() if count > 1]
        if duplicates:
            raise Mismatch(f"{len(duplicates)} rows came twice, such as {self.describe(duplicates[0])}")
        self.assert_same(expected, list({self.key(row): row for row in actual}.values()))

    def replay_changes(self, changes, parse_row):
        """Applies change events and returns the resulting rows; `parse_row` converts a row image."""
        seen, has_seen_change = set(), False
        rows, rows_by_key = Counter(), {}
        for op, before, after, unchanged, src in changes:
            position = (src["lsn"], src["seq"]) if src["seq"] is not None else None
            if position in seen or (op == "r" and has_seen_change):
                raise Mismatch(f"a change came twice, or a row that was there after a change: {op} {src}")
            if position:
                seen.add(position)
                has_seen_change = True
            if op == "t":
                # A new snapshot may follow.
                rows, rows_by_key, has_seen_change = Counter(), {}, False
                continue
            if not self.key_indexes:
                if op in "ud":
                    old = parse_row(before)
                    if not rows[old]:
                        raise Mismatch(f"{op} of a row that is not there: {self.describe(old)}")
                    rows[old] -= 1
                if op != "d":
                    rows[parse_row(after)] += 1
                continue
            old = None
            if op in "ud":
                key = self.key(parse_row({**(after or {}), **(before or {})}))
                if key not in rows_by_key:
                    raise Mismatch(f"{op} of a row that is not there: {key}")
                old = rows_by_key.pop(key)
            if op != "d":
                row = parse_row(after)
                new = tuple(old[i] if name in (unchanged or []) else row[i] for i, name in enumerate(self.names))
                if self.key(new) in rows_by_key:
                    raise Mismatch(f"{op}: {self.key(new)} is there already")
                rows_by_key[self.key(new)] = new
        return [*rows.elements(), *rows_by_key.values()]
