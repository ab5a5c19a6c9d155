"""The Unicode and time zone data on which the entries of an index depend.

Case follows Argosy's own tables, but regular expressions and time zones follow those of the host. An index records
their versions when it is built.

1. A process with other versions does not read the index, and refuses the writes whose entries could differ.
2. An index of an earlier release has no record, and may have been built by any Python. It is read and written, except
   for texts on which those Pythons disagree.
"""

import re
import unicodedata
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final

from argosy.sql.base import unicode
from argosy.sql.base.arrays import Array
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.text_formats.zone_versions import database_version, zone_version
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Operation, split_conjuncts, walk
from argosy.sql.parser import ast
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.expressions import parse_stored_expression
from argosy.sql.planner.stored.indexes import bind_index_expressions, bind_index_predicate, compile_entries
from argosy.sql.storage.descriptors import Index, Table

_LOWER_CASE: Final = "lower case 14"
_LETTERS: Final = "letters 14"
_ZONE: Final = "zone "
_USES_LETTERS: Final = re.compile(r"upper|initcap|.*ilike.*|!?~~\*|.*normalized?|.*similarity|show_trgm|<+->+")
_USES_PATTERN: Final = re.compile(r"regexp_.*|similar_to|!?~\*?|substring")
# Unicode 16 and 17 have added these capitals, some of them for these old letters.
_LATER_CAPITALS: Final = re.compile(
    "[\u1c89\ua7cb\ua7cc\ua7ce\ua7d2\ua7d4\ua7da\ua7dc\U00010d50-\U00010d65\U00016ea0-\U00016eb8]"
)
_NEWLY_PAIRED: Final = re.compile("[\u019b\u0264\ua7d3\ua7d5]")
_PICTOGRAPHS: Final = re.compile("[\U0001f300-\U0001faff]+")  # They are letters in no version.


def host_data(table: Table, index: Index) -> tuple[str, ...]:
    """Return the versions of the data with which this process computes the entries of an index."""
    if index.is_plain or index.is_inert:
        return ()
    fields = table_fields(table)
    roots = *bind_index_expressions(index, fields), *split_conjuncts(bind_index_predicate(index, fields))
    calls = (each for root in roots for each in walk(root) if isinstance(each, Operation))
    versions = {version for call in calls for version in _versions(call, index)}
    return tuple(sorted(versions | {_LOWER_CASE} if index.has_trigrams else versions))


def _versions(call: Operation, index: Index) -> Iterator[str]:
    texts = [each for each in call.arguments if each.type is Type.TEXT]
    if (call.name, len(texts)) in (("timezone", 1), ("date_trunc", 2), ("make_timestamptz", 1)):
        zone = texts[-1]
        if version := zone_version(str(zone.value)) if isinstance(zone, Constant) else database_version():
            yield _ZONE + version
    elif call.name == "lower":
        yield _LOWER_CASE
    elif texts and _USES_LETTERS.fullmatch(call.name):
        yield _LETTERS
    elif len(texts) > 1 and _USES_PATTERN.fullmatch(call.name):
        yield _pattern_version(index)


def _pattern_version(index: Index) -> str:
    """Return the version of the tables in the library that the index's dialect matches with."""
    texts = filter(None, (index.predicate, *(each.text for each in index.expressions)))
    calls = find_nodes(tuple(map(parse_stored_expression, texts)), ast.Call)
    if not any(each.dialect is Dialect.POSTGRES for each in calls):
        return f"re {unicodedata.unidata_version}"
    from argosy.sql.functions.pg_library.patterns import word_character_count

    return f"regex {word_character_count()}"


def is_outdated(table: Table, index: Index) -> bool:
    """Return whether an index is known to have been built with other data than this process has."""
    return not {_LOWER_CASE, _LETTERS}.issuperset(index.host_data) and index.host_data != host_data(table, index)


def value_check(table: Table, index: Index) -> Callable[[Iterable[Value]], None] | None:
    """Return a function that raises 55000 for values whose entries may be elsewhere, or None if there are none."""
    changed = set(host_data(table, index)).difference(index.host_data)
    zones = {each for each in changed if each.startswith(_ZONE)}
    has_other_zones = bool(zones and index.host_data)
    if changed == zones and not has_other_zones:
        return None
    is_disputed = _LATER_CAPITALS.search if changed - zones == {_LOWER_CASE} else _has_disputed_letter

    def check(values: Iterable[Value]) -> None:
        for value in values:
            if has_other_zones:
                raise _needs_reindex(index, "it was built with other time zone data than this process has")
            if isinstance(value, Array):
                check(value.items)
            elif isinstance(value, str) and not value.isascii() and is_disputed(value):
                raise _needs_reindex(index, "a text has a rare character that its Unicode tables may treat differently")

    return check


def _has_disputed_letter(text: str) -> bool:
    return bool(_NEWLY_PAIRED.search(text)) or not unicode.is_known(_PICTOGRAPHS.sub("", text))


def _needs_reindex(index: Index, reason: str) -> SqlError:
    hint = f"run REINDEX INDEX {index.name}; during an upgrade, run `argosy upgrade finalize` first"
    return SqlError("55000", f"index {index.name} needs REINDEX: {reason}", hint=hint)


def compile_checked_entries(
    table: Table, index: Index, positions: Sequence[int] | None = None
) -> Callable[[Rows], Rows]:
    """Like `compile_entries`, for rows that are written or deleted. The function applies `value_check` to them."""
    entries = compile_entries(table, index, positions)
    if (check := value_check(table, index)) is None:
        return entries
    used = [each for each in index.source_columns if each in index.columns + index.inputs]
    offsets = used if positions is None else [positions.index(each) for each in used]

    def checked_entries(rows: Rows) -> Rows:
        check(row[offset] for row in rows for offset in offsets)
        return entries(rows)

    return checked_entries
