"""The constraints that each row must satisfy. Those that are NOT VALID promise nothing, and are left out."""

from collections.abc import Callable, Iterator
from itertools import compress
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Rows
from argosy.sql.executor.references.links import Link
from argosy.sql.expression.compiler import compile_projection
from argosy.sql.expression.nodes import Field
from argosy.sql.integrity.reader import lookup_batches
from argosy.sql.integrity.report import Damage
from argosy.sql.integrity.values import stored_form
from argosy.sql.planner.domains import within_domains
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.defaults import bind_stored
from argosy.sql.planner.stored.expressions import parse_stored_expression, row_binder
from argosy.sql.storage.catalog import Check, Column, Table
from argosy.txn.client.transaction import KvTransaction


class RowRule(NamedTuple):
    """A condition on one row. It means `damage` if `holds` returns False, and `on_error` if that raises SqlError."""

    name: str
    holds: Callable[[Row], bool]
    damage: Damage
    on_error: Damage | None = None

    def damage_of(self, row: Row) -> Damage | None:
        """Return how a row violates the rule, or None."""
        try:
            return None if self.holds(row) else self.damage
        except SqlError:
            return self.on_error or self.damage


def row_rules(table: Table, nullable_table: Table) -> list[RowRule]:
    """Return the rules of a table's columns and CHECK constraints."""
    fields = table_fields(nullable_table, table.name)
    rules = [_check_rule(each, fields) for each in table.checks if each.validated]
    for column, field in zip(table.columns, fields, strict=True):
        rules += _column_rules(column, field, fields)
    return rules


def _check_rule(check: Check, fields: tuple[Field, ...]) -> RowRule:
    condition = row_binder(fields).bind_condition(parse_stored_expression(check.text))
    evaluate = compile_projection((condition,), fields)
    return RowRule(check.name, lambda row: evaluate([row], ()) != [(False,)], Damage.CHECK)


def _column_rules(column: Column, field: Field, fields: tuple[Field, ...]) -> Iterator[RowRule]:
    at = field.position
    if column.not_null:
        yield RowRule(column.name, lambda row: row[at] is not None, Damage.NOT_NULL)
    if (store := stored_form(column)) is not None:
        yield RowRule(column.name, lambda row: store(row[at]) == row[at], Damage.PADDING, Damage.INVALID_VALUE)
    if (checked := within_domains(field, column.full_type)) is not field:
        validate = compile_projection((checked,), (field,))
        yield RowRule(column.name, lambda row: bool(validate([(row[at],)], ())), Damage.INVALID_VALUE)
    if column.generated:
        compute = compile_projection((bind_stored(column, column.generated, row_binder(fields)),), fields)
        yield RowRule(column.name, lambda row: compute([row], ()) == [(row[at],)], Damage.GENERATED)


def find_orphans(link: Link, rows: Rows, snapshot: KvTransaction) -> Coro[Rows]:
    """Return the rows that violate a foreign key."""
    values = dict.fromkeys(map(link.value_of, rows))
    keys = link.parent_keys(each for each in values if None not in each)
    exists: list[bool] = []
    for batch in lookup_batches(list(keys.values())):
        parents = yield from snapshot.get_many(batch)
        exists += [each is not None for each in parents]
    valid = set(compress(keys, exists))
    nulls_needed = len(link.positions) if link.key.match_full else 1
    valid.update(each for each in values if each.count(None) >= nulls_needed)
    return [row for row in rows if link.value_of(row) not in valid]
