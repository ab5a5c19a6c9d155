"""The identity, the name, the priority and the spans of the data that a placement rule covers (rule RF1).

The subject of a rule for keys is the prefix of their range keys. That of a rule for SQL holds a `SqlSubject`.
"""

from collections.abc import Iterable
from struct import Struct
from typing import Final, NamedTuple

from argosy.node.base.spans import Span, SpanSet, after_prefix
from argosy.ranges.base.keys import SQL_SPACE, format_key
from argosy.ranges.placement.protocol.rules import PlacementRule

DROPPED: Final = " (dropped)"  # ends the name of a rule whose database or table is gone
INCOMPLETE: Final = " (too many tables; the newest are not covered)"
NAME_CHARACTERS_MAX: Final = 200
_SQL_ID: Final = Struct(">cQQ")


class SqlSubject(NamedTuple):
    """A table, or with the table id 0 a database. Copies of a database have the same table ids."""

    database_id: int
    table_id: int = 0

    @property
    def encoded(self) -> bytes:
        """The form in which a rule stores it."""
        return _SQL_ID.pack(SQL_SPACE, *self)

    def rule(self, name: str, prefixes: Iterable[bytes]) -> PlacementRule:
        """Return a rule without requirements for the storage with these prefixes."""
        return PlacementRule(self.encoded, name, storage_spans(prefixes), priority=2 if self.table_id else 1)


def sql_subject(rule: PlacementRule) -> SqlSubject | None:
    """Return the database or table of a rule, or None if it is for keys."""
    if len(rule.subject) != _SQL_ID.size or not rule.subject.startswith(SQL_SPACE):
        return None
    _, database_id, table_id = _SQL_ID.unpack(rule.subject)
    return SqlSubject(database_id, table_id)


def sql_name(database: str, table: str | None = None) -> str:
    """Return the name of a rule. In the stored name of a table, an unprintable character follows the schema."""
    name = f"database {database}" if table is None else f"table {database}.{table}"
    return "".join(each if each.isprintable() else "." for each in name[:NAME_CHARACTERS_MAX])


def storage_spans(prefixes: Iterable[bytes]) -> tuple[Span, ...]:
    """Return the spans of some tables' storage. Those with consecutive ids share one, and so can share a range."""
    spans = SpanSet()
    for prefix in sorted(prefixes):
        spans.add(SQL_SPACE + prefix, after_prefix(SQL_SPACE + prefix))
    return tuple(spans.spans())


def gained_starts(before: tuple[Span, ...], after: tuple[Span, ...]) -> list[bytes]:
    """Return the first key of each span that a rule has gained, in order."""
    replaced = SpanSet()
    for start, end in sorted(set(before).difference(after)):
        replaced.add(start, end)
    return [start for span in sorted(set(after).difference(before)) for start, _ in replaced.gaps(*span)]


def joined_spans(rules: Iterable[PlacementRule]) -> tuple[Span, ...]:
    """Return the union of some rules' spans."""
    spans = SpanSet()
    for start, end in sorted(span for each in rules for span in each.spans):
        spans.add(start, end)
    return tuple(spans.spans())


def prefix_rule(prefix: bytes, kind: str = "prefix", shown: bytes | None = None) -> PlacementRule:
    """Return a rule without requirements for a prefix of range keys. A longer prefix has the higher priority."""
    name = f"{kind} {format_key(shown or prefix[1:]) or '(all keys)'}"
    return PlacementRule(prefix, name[:NAME_CHARACTERS_MAX], ((prefix, after_prefix(prefix)),), priority=len(prefix))
