"""The statements that a dump runs before and after it inserts the rows.

Foreign keys, and checks that some rows may violate, are added after the rows. The order of the tables and of their rows
then does not matter, even if the references form a cycle.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.enums import EnumType
from argosy.sql.base.datatypes.builtin.integers import REGCLASS
from argosy.sql.base.datatypes.user_types import Composite
from argosy.sql.base.lexical import quote_unless_plain
from argosy.sql.base.limits import LOOKUP_KEYS
from argosy.sql.executor.validity.comparison import RowComparison, unless_failing
from argosy.sql.expression.compiler import compile_filter
from argosy.sql.planner.check_constraints import is_false
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.defaults import compile_generated_columns, default_sequence
from argosy.sql.planner.stored.expressions import parse_stored_expression, row_binder
from argosy.sql.planner.stored.indexes import lacks_formulas
from argosy.sql.planner.stored.kept_results import may_have_formulas
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.dump.statements import loadable_table, require_loadable
from argosy.sql.statements.reflection import definitions
from argosy.sql.statements.reflection.objects import Catalog
from argosy.sql.statements.sql_text import format_literal
from argosy.sql.statements.types.uses import uses_type
from argosy.sql.storage.catalog import Check, ForeignKey, Table, View
from argosy.sql.storage.counters import Counters, sequence_counter
from argosy.sql.storage.descriptors import Column
from argosy.sql.storage.descriptors import Sequence as SequenceDescriptor
from argosy.sql.storage.key_encoding import prefix_end
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.txn.client.transaction import KvTransaction


class Outline(NamedTuple):
    """A dump without its rows, which follow the statements of each of `tables`."""

    first: list[str]
    tables: list[tuple[Table, list[str]]]
    last: list[str]
    warnings: list[str]


def outline_dump(
    names: Sequence[str], catalog: Catalog, enums: Sequence[EnumType], counters: Counters, transaction: KvTransaction
) -> Coro[Outline]:
    """Plan the dump of the named objects and of the sequences and types that they use. Raises `ShellError`."""
    outline = Outline([], [], [], [])
    tables = [catalog.tables[each] for each in names if each in catalog.tables]
    objects: list[Table | View] = [*tables, *catalog.in_dependency_order(names)]
    for owner in objects:
        if feature := _inexpressible_feature(owner):
            raise ShellError(f"{owner.name} has {feature}; use pg_dump or a backup")
    for enum in enums:
        if set(catalog.names) <= set(names) or any(uses_type(each, enum) for each in objects):
            outline.first.append(definitions.enum_statement(enum))
    used = [name for table in tables for each in table.columns for name in (each.sequence, default_sequence(each))]
    implicit = {
        each.sequence: (table, each) for table in tables for each in definitions.implicit_sequences(table, catalog)
    }
    sequences = [catalog.sequences[each] for each in dict.fromkeys((*names, *used)) if each in catalog.sequences]
    for sequence in sequences:
        if sequence.name not in implicit:
            outline.first.extend(definitions.sequence_statements(sequence))
    # A table that draws from the implicit sequence of another must come after it.
    for table in sorted(
        tables,
        key=lambda table: any(default_sequence(each) in implicit.keys() - {each.sequence} for each in table.columns),
    ):
        loaded, warnings = yield from _with_loaded_results(table, transaction)
        outline.warnings.extend(warnings)
        _add_table(outline, loaded, catalog, names)
    schema_ts = transaction.start_ts
    for sequence in sequences:
        outline.last.extend((yield from _set_position(sequence, implicit.get(sequence.name), counters, schema_ts)))
    for view in catalog.in_dependency_order(names):
        outline.last.extend(require_loadable(definitions.view_statements(view), f"view {view.name}"))
    return outline


def _set_position(
    sequence: SequenceDescriptor, owner: tuple[Table, Column] | None, counters: Counters, schema_ts: int
) -> Coro[list[str]]:
    """Return the statement, if one is needed, that moves a sequence to where it is. `owner` is its serial column."""
    position = yield from counters.position(sequence_counter(sequence), schema_ts)
    if not position.used and position.value == sequence.start:
        return []
    name = format_literal(quote_unless_plain(sequence.name if owner is None else owner[0].name))
    if owner is not None:
        name = f"pg_get_serial_sequence({name}, {format_literal(owner[1].name)})"
    return [f"SELECT setval({name}, {position.value}, {format_literal(position.used)})"]


def _add_table(outline: Outline, stored: Table, catalog: Catalog, names: Sequence[str]) -> None:
    table, warnings = loadable_table(stored)
    outline.warnings.extend(warnings)
    # A foreign key to a table that does not exist cannot be added later, and no row can satisfy it.
    keys = [each for each in table.foreign_keys if each.parent in catalog.tables]
    later: list[Check | ForeignKey] = [*(each for each in table.checks if not each.validated), *keys]
    outline.warnings.extend(
        f"foreign key {each.name} references table {each.parent}, which is not in the dump"
        for each in table.foreign_keys
        if each.parent not in names
    )
    first = replace(
        table,
        checks=tuple(each for each in table.checks if each.validated),
        foreign_keys=tuple(each for each in table.foreign_keys if each not in keys),
    )
    subject = f"table {table.name}"
    outline.tables.append((table, require_loadable(definitions.table_statements(first, catalog, True), subject)))
    outline.last.extend(definitions.ownership_statements(table, catalog))
    for each in later:
        comment = definitions.constraint_comment(table, each.name, each.comment)
        outline.last.extend(require_loadable([definitions.add_constraint(table, each), *comment], subject))


def _inexpressible_feature(owner: Table | View) -> str:
    """Return a feature that Argosy's dialect cannot define, or the empty string."""
    if any(each.domain or isinstance(each.declared, Composite) for each in owner.columns):
        return "a column of a composite type or a domain"
    if isinstance(owner, View):
        return ""
    features = {
        "triggers": bool(owner.triggers),
        "row-level security": owner.row_security,
        "no columns": not owner.visible_columns,
        "a column of type regclass": any(each.declared is REGCLASS for each in owner.columns),
        "an exclusion constraint": any(each.exclusion for each in owner.indexes),
    }
    return next((name for name, is_present in features.items() if is_present), "")


def _with_loaded_results(table: Table, transaction: KvTransaction) -> Coro[tuple[Table, list[str]]]:
    """Return the table with the checks that its loaded rows would violate as NOT VALID, and warnings of the changes.

    A load computes some results again, which an earlier release may have rounded differently.
    """
    warnings = [
        f"unique index {each.name} rounds after each operator, and a load rounds only once; run REINDEX INDEX "
        f"{each.name} to find out whether two rows then have the same key"
        for each in table.indexes
        if each.declared_unique and lacks_formulas(table, each)
    ]
    if not (may_have_formulas(table) and RowComparison(table).texts):  # Most tables need no further scan.
        return table, warnings
    changed, violated = yield from _compare_rows(table, transaction)
    warnings += [
        f"a load will change the generated column {name} in {count:,} of the rows of table {table.name}, because an "
        "earlier release rounded it differently; use a backup to keep those values"
        for name, count in changed.items()
    ]
    warnings += [
        f"a load will fail if two rows of table {table.name} then have the same key; run UPDATE {table.name} SET "
        f"{column.name} = DEFAULT to find out"
        for position, column in enumerate(table.columns)
        if column.name in changed and any(position in each.columns for each in table.unique_indexes)
    ]
    warnings += [
        f"constraint {name} of table {table.name} is dumped as NOT VALID, because some loaded rows would violate it"
        for name in sorted(violated)
    ]
    checks = tuple(replace(each, validated=False) if each.name in violated else each for each in table.checks)
    return replace(table, checks=checks), warnings


def _compare_rows(table: Table, transaction: KvTransaction) -> Coro[tuple[Counter[str], set[str]]]:
    """Return the number of changed rows for each generated column that has any, and the violated checks."""
    fields = table_fields(table, table.name)
    decode = compile_decoder(table.layout, fields, None)
    generate = compile_generated_columns(table) or list
    conditions = {
        each.name: row_binder(fields).bind_condition(parse_stored_expression(each.text))
        for each in table.checks
        if each.validated
    }
    violations = {name: compile_filter(is_false(each), fields) for name, each in conditions.items()}
    generated = [field for field, column in zip(fields, table.columns, strict=True) if column.generated]
    changed, violated = Counter[str](), set[str]()
    start: bytes | None = table.prefix
    while start is not None:
        page = yield from transaction.scan_page(start, prefix_end(table.prefix), LOOKUP_KEYS)
        stored = decode(page.rows, ())
        loaded = generate(stored)
        for old, new in zip(stored, loaded, strict=True):
            changed.update(each.name for each in generated if old[each.position] != new[each.position])
        violated |= {name for name, find in violations.items() if unless_failing(partial(find, loaded, ())) != []}
        start = page.resume_key
    return changed, violated
