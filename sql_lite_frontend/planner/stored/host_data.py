"""The Unicode and time zone data on which the entries of an index depend.

Case follows Argosy's own tables, but regular expressions and time zones follow those of the host. An index records
their versions when it is built.

1. A process with other versions does not read the index, and refuses the writes whose entries could differ.
2. An index of an earlier release has no record, and may have been built by any Python. It is written, except for texts
   on which those Pythons disagree.
3. Such an index is read only if nothing but the case of whole keys is in doubt, as in `lower(email)`. A misplaced entry
   then shows in the key that is searched for. Its order is never used, and its ranges are widened.
4. A unique index that is not read is compared with its table before a write relies on it (executor/writes).
5. The first writer of such an index without a record stores its time zone data, and other writers must have the same.
6. Cluster version 15 has *coarse* records of time zones, which miss some changes. One that differs counts as in rule 1.
   One that agrees proves nothing, so the index is not read, and is written by rules 4 and 5.
7. The arithmetic of long decimals has a version too, which only cluster version 16 records.
8. A check against the table replaces the record (executor/validity). Until it has succeeded, the record ends with a
   `Validity`. It then binds writers by rule 1, but proves nothing about the entries, as in rules 2 to 4.
"""

import re
import unicodedata
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from enum import StrEnum
from typing import Final

from argosy.sql.base import unicode
from argosy.sql.base.arrays import Array
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, Operation, split_conjuncts, walk
from argosy.sql.parser import ast
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.plan import table_fields
from argosy.sql.storage.descriptors import Index, Table
lazy from argosy.sql.base.text_formats.zone_versions import (
    coarse_database_version,
    coarse_zone_version,
    database_version,
    zone_version,
)
lazy from argosy.sql.functions.pg_library.patterns import word_character_count
lazy from argosy.sql.planner.stored.expressions import parse_stored_expression
lazy from argosy.sql.planner.stored.indexes import bind_index_expressions, bind_index_predicate, compile_entries
lazy from argosy.sql.planner.stored.long_decimals import may_be_long

_LOWER_CASE: Final = "lower case 14"
_LETTERS: Final = "letters 14"
_DECIMALS: Final = "decimals 1000"
_ZONE: Final = "zone "
_EXACT_ZONE: Final = "zone rules "
_USES_LETTERS: Final = re.compile(r"upper|initcap|.*ilike.*|!?~~\*|.*normalized?|.*similarity|show_trgm|<+->+")
_USES_PATTERN: Final = re.compile(r"regexp_.*|similar_to|!?~\*?|(any|all) .*~.*|substring")
_ZONE_IN_LITERAL: Final = re.compile(r":[\d.]+ *([A-Za-z][\w/+-]*)|\d-\d+ +([A-Za-z][\w/+-]*)")
_BEYOND_LATIN: Final = re.compile(rb"[\xc6-\xff].*", re.DOTALL)  # UTF-8 from the first character above U+017F
# Unicode 16 and 17 have added these capitals, some of them for these old letters.
_LATER_CAPITALS: Final = re.compile(
    "[\u1c89\ua7cb\ua7cc\ua7ce\ua7d2\ua7d4\ua7da\ua7dc\U00010d50-\U00010d65\U00016ea0-\U00016eb8]"
)
_NEWLY_PAIRED: Final = re.compile("[\u019b\u0264\ua7d3\ua7d5]")
_LATER_SMALL_LETTERS: Final = re.compile("[\u1c8a\ua7cd\ua7cf\ua7db\U00010d70-\U00010d85\U00016ebb-\U00016ed3]")
_PICTOGRAPHS: Final = re.compile("[\U0001f300-\U0001faff]+")  # They are letters in no version.


class Validity(StrEnum):
    """The state of an index's entries, as a process sees it. Records store the last two texts."""

    READY = "ready"
    UNCHECKED = "unchecked"
    DIFFERS = "needs REINDEX"


def host_data(table: Table, index: Index, is_coarse: bool = False) -> tuple[str, ...]:
    """Return the versions of the data with which this process computes the entries of an index."""
    if index.is_plain or index.is_inert:
        return ()
    versions = _index_versions(table, index, lambda key: key, is_coarse)
    return tuple(sorted(versions | {_LOWER_CASE} if index.has_trigrams else versions))


def _index_versions(
    table: Table, index: Index, part_of: Callable[[Expression], Expression], is_coarse: bool = False
) -> set[str]:
    """Return the versions for the condition of an index, its literals, and a part of each of its expressions."""
    fields = table_fields(table)
    roots = *map(part_of, bind_index_expressions(index, fields)), *split_conjuncts(bind_index_predicate(index, fields))
    calls = (each for root in roots for each in walk(root) if isinstance(each, Operation))
    versions = {version for call in calls for version in _versions(call, index, is_coarse)}
    if not is_coarse and may_be_long(roots):
        versions.add(_DECIMALS)
    for text in index.predicate, *(each.text for each in index.expressions):
        for after_time, after_date in _ZONE_IN_LITERAL.findall(text):
            versions.update(_zone_versions(after_time or after_date, is_coarse))
        if "like_regex" in text.lower():  # in a JSON path
            versions.add(_pattern_version(index))
    return versions


def _versions(call: Operation, index: Index, is_coarse: bool) -> Iterator[str]:
    texts = [each for each in call.arguments if Type.TEXT in (each.type, each.type.element)]
    if (call.name, len(texts)) in (("timezone", 1), ("date_trunc", 2), ("make_timestamptz", 1)):
        zone = texts[-1]
        yield from _zone_versions(str(zone.value) if isinstance(zone, Constant) else None, is_coarse)
    elif call.name == "lower":
        yield _LOWER_CASE
    elif texts and _USES_LETTERS.fullmatch(call.name):
        yield _LETTERS
    elif len(texts) > 1 and _USES_PATTERN.fullmatch(call.name):
        yield _pattern_version(index)


def _zone_versions(name: str | None, is_coarse: bool) -> Iterator[str]:
    """Yield the version of a zone unless its offset is fixed. None stands for all zones."""
    if name is None:
        yield _ZONE + coarse_database_version() if is_coarse else _EXACT_ZONE + database_version()
    elif version := zone_version(name):
        yield _ZONE + coarse_zone_version(name) if is_coarse else _EXACT_ZONE + version


def _pattern_version(index: Index) -> str:
    """Return the version of the tables in the library that the index's dialect matches with."""
    texts = filter(None, (index.predicate, *(each.text for each in index.expressions)))
    calls = find_nodes(tuple(map(parse_stored_expression, texts)), ast.Call)
    if not any(each.dialect is Dialect.POSTGRES for each in calls):
        return f"re {unicodedata.unidata_version}"
    return f"regex {word_character_count()}"


def is_outdated(table: Table, index: Index) -> bool:
    """Return whether an index must not be read, because this process might compute other entries."""
    if not (index.expressions or index.predicate) or index.is_inert:
        return False
    if not _proven(index):
        return bool(_index_versions(table, index, _without_case))
    return index.host_data != host_data(table, index)


def _proven(index: Index) -> tuple[str, ...]:
    """Return the versions with which all entries of an index are known to have been computed."""
    return () if Validity.UNCHECKED in index.host_data or Validity.DIFFERS in index.host_data else index.host_data


def _changed_versions(table: Table, index: Index) -> set[str]:
    return set(host_data(table, index, is_coarse=not _has_exact_zones(index))) - {_DECIMALS, *index.host_data}


def has_other_data(table: Table, index: Index) -> bool:
    """Return whether the record of an index is from a process with other Unicode or time zone data."""
    return bool(index.host_data and _changed_versions(table, index))


def validity_of(table: Table, index: Index) -> Validity:
    """Return whether this process makes full use of an index, and otherwise whether a check could change that."""
    with suppress(SqlError):  # This client may lack the parser of a stored text.
        if not (index.is_plain or index.building) and (is_outdated(table, index) or has_doubtful_order(table, index)):
            differs = Validity.DIFFERS in index.host_data and not has_other_data(table, index)
            return Validity.DIFFERS if differs else Validity.UNCHECKED
    return Validity.READY


def with_record(index: Index, versions: tuple[str, ...], validity: Validity = Validity.READY) -> Index:
    """Return an index with a new record."""
    record = versions if validity is Validity.READY else (*versions, validity.value)
    return replace(index, host_data=record, has_long_decimals=_DECIMALS in versions)


def without_own_checks(old: Table, new: Table) -> Table:
    """Undo in `new` the records of checks with this process's data. They change no entry that it has written."""
    records = {each.id: each.host_data for each in old.indexes}

    def undo(index: Index) -> Index:
        record = records.get(index.id, index.host_data)
        return index if record == index.host_data or has_other_data(new, index) else with_record(index, record)

    return replace(new, indexes=tuple(map(undo, new.indexes)))


def _has_exact_zones(index: Index) -> bool:
    return any(each.startswith(_EXACT_ZONE) for each in index.host_data)


def unrecorded_zones(table: Table, index: Index, is_coarse: bool) -> str:
    """Return this process's coarse or exact versions of the time zones of an index, unless its record covers them."""
    if index.host_data if is_coarse else _has_exact_zones(index):
        return ""
    return ",".join(each for each in host_data(table, index, is_coarse) if each.startswith(_ZONE))


def _without_case(key: Expression) -> Expression:
    return key.arguments[0] if isinstance(key, Operation) and key.name in ("lower", "upper") else key


def has_doubtful_order(table: Table, index: Index) -> bool:
    """Return whether an ordered index lacks the record that its expressions need."""
    return bool(index.expressions and not index.method and not _proven(index) and host_data(table, index))


def widen_range(low: bytes, high: bytes) -> tuple[bytes, bytes]:
    """Widen encoded bounds so that they hold an entry whichever Python has converted its case.

    Two such results first differ at a place where both have a character above U+017F.
    """
    return _BEYOND_LATIN.sub(b"\xc6", low), _BEYOND_LATIN.sub(b"\xff", high)


def value_check(table: Table, index: Index) -> Callable[[Iterable[Value]], None] | None:
    """Return a function that raises 55000 for values whose entries may be elsewhere, or None if there are none."""
    if not (versions := host_data(table, index)):
        return None
    changed = {each for each in versions if not each.startswith(_ZONE)} - {_DECIMALS, *_proven(index)}
    has_other_zones = bool(index.host_data) and any(each.startswith(_ZONE) for each in _changed_versions(table, index))
    if not (changed or has_other_zones):
        return None
    is_disputed = _has_disputed_letter
    if changed == {_LOWER_CASE}:
        is_disputed = _may_meet_later_capital if index.declared_unique else _has_disputed_lower_case

    def check(values: Iterable[Value]) -> None:
        for value in values:
            if has_other_zones:
                raise needs_reindex(index, "it was built with other time zone data than this process has")
            if isinstance(value, Array):
                check(value.items)
            elif isinstance(value, str) and not value.isascii() and is_disputed(value):
                raise needs_reindex(index, "a text has a rare character that its Unicode tables may treat differently")

    return check


def _has_disputed_lower_case(text: str) -> bool:
    """Return whether a text has a later capital, or a sigma, whose form depends on which neighbors are letters."""
    return bool(_LATER_CAPITALS.search(text) or (re.search("[Σσς]", text) and _has_disputed_letter(text)))


def _may_meet_later_capital(text: str) -> bool:
    """Return whether a text is disputed, or could collide with the entry of one that has a later capital."""
    return bool(_NEWLY_PAIRED.search(text) or _LATER_SMALL_LETTERS.search(text)) or _has_disputed_lower_case(text)


def _has_disputed_letter(text: str) -> bool:
    return bool(_NEWLY_PAIRED.search(text)) or not unicode.is_known(_PICTOGRAPHS.sub("", text))


def needs_reindex(index: Index, reason: str) -> SqlError:
    """Return the error for a statement that cannot rely on an index."""
    hint = f"try ANALYZE, or run REINDEX INDEX {index.name}"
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
