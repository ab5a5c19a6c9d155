"""The results that a load computes again, and that an earlier release may have rounded differently."""

from collections import Counter
from dataclasses import replace
from functools import partial

from argosy.node.base.coroutine import Coro
from argosy.sql.base.limits import LOOKUP_KEYS
from argosy.sql.executor.validity.comparison import RowComparison, unless_failing
from argosy.sql.expression.compiler import compile_filter
from argosy.sql.planner.check_constraints import is_false
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.defaults import compile_generated_columns
from argosy.sql.planner.stored.expressions import parse_stored_expression, row_binder
from argosy.sql.planner.stored.indexes import lacks_formulas
from argosy.sql.planner.stored.kept_results import may_have_formulas
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.key_encoding import prefix_end
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.txn.client.transaction import KvTransaction


def with_loaded_results(table: Table, transaction: KvTransaction) -> Coro[tuple[Table, list[str]]]:
    """Return the table with the checks that its loaded rows would violate as NOT VALID, and warnings of the changes."""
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
