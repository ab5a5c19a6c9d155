"""The shortcuts of SQL's operators, writes and loads."""

from argosy.sql.executor.subquery import _UNNEEDED, LazySubquery, evaluate_subquery
from argosy.sql.expression.value_lists import ValueList
from tests.shortcuts.hooks import Shortcut, always, around, declining, never, replaced, together

APPLY = "sql.executor.subquery:ApplyOperator"
LOOKUP_JOIN = "sql.executor.query.lookup_join:LookupJoin"
SPOOL = "sql.executor.spill.spool:Spool"
STORE = "sql.executor.writes.store:RowStore"
TO_SET = "sql.expression.value_lists:ValueList.to_set"
JSON = "sql.shell.transfer.reading.json_reader"
ESTIMATOR = "sql.optimizer.estimates.rows:Estimator"


def _forget_results(hook, original, operator):
    if operator._cache_key is not None and not hook.takes():
        operator._cache_key = lambda values: (object(),)
    return original(operator)


def _audit_results(hook, original, operator):
    rows = yield from original(operator)
    for *row, result in rows if rows and operator._cache_key else ():
        if isinstance(result, LazySubquery) or (operator._guard and result is operator._results[_UNNEEDED]):
            continue
        (values,) = operator._keys([tuple(row)], operator._execution.params)
        execution = operator._execution.for_outer_row(operator._positions, values, 1)
        hook.compare(
            result, (yield from evaluate_subquery(operator._kind, operator._query, execution, operator._defers)), values
        )
    return rows


def _audit_looked_up_rows(hook, original, join):
    keys = list(join._cache) if join._lookup.is_unique else []
    for key, rows in (yield from join._lookup.fetch(join._execution, keys)).items() if keys else ():
        hook.compare(join._cache[key], rows, key)
    return (yield from original(join))


def _audit_block(hook, original, spool, position):
    row = original(spool, position)
    if spool._cache:
        blocks = spool._cache
        spool._cache = {}
        hook.compare(row, original(spool, position), position)
        spool._cache = blocks
    return row


def _audit_value_set(hook, original, values, params):
    found = original(values, params)
    hook.compare(found, original(ValueList(values.tested, values.positions, values.constants), params))
    return found


def _refuse_column(converter, values):
    raise ValueError


SHORTCUTS = (
    Shortcut(
        "pushed-filters",
        "A range evaluates an expression as the client does.",
        "remote-filters",
        declining("sql.executor.pushed.translation:push_scan"),
    ),
    Shortcut(
        "pushed-aggregates",
        "Partial aggregates combine to the whole one.",
        "SELECT count(*) FROM lineitem",
        declining("sql.executor.pushed.translation:push_aggregation"),
    ),
    Shortcut(
        "pushed-top-rows",
        "The first rows of an order are among the first rows of each part.",
        "SELECT * FROM lineitem ORDER BY l_extendedprice DESC LIMIT 20",
        declining("sql.executor.pushed.translation:push_top"),
    ),
    Shortcut(
        "pushed-join-keys",
        "A left row without a partner has no effect on an inner join or a semi-join.",
        "SELECT l_comment, n_name FROM lineitem JOIN nation ON l_linenumber = n_regionkey + 7",
        declining("sql.executor.pushed.translation:push_join"),
    ),
    Shortcut(
        "native-operators",
        "Within its declared range, an integer function equals Python's operator.",
        "SELECT count(*) FROM generate_series(1, 20000) n WHERE n % 10 < n - 1",
        never("sql.expression.compiler:CodeGenerator._call", "native_operator(expr.function)"),
    ),
    Shortcut(
        "early-locks",
        "The first row that a statement reads is the one that it locks.",
        "tpcb-like",
        never("sql.executor.locks:lock_and_read", "mode is not None"),
    ),
    Shortcut(
        "subquery-results",
        "A subquery that is not volatile depends only on its outer values.",
        "SELECT (SELECT max(n_name) FROM nation WHERE n_nationkey < c_nationkey) FROM customer",
        around(f"{APPLY}.next", _forget_results),
        around(f"{APPLY}.next", _audit_results),
    ),
    Shortcut(
        "looked-up-rows",
        "A statement does not see its own writes.",
        "lookup-joins",
        always(f"{LOOKUP_JOIN}._lookup_batch", "len(self._cache) > LOOKUP_CACHE_SIZE"),
        around(f"{LOOKUP_JOIN}._lookup_batch", _audit_looked_up_rows),
        (f"{LOOKUP_JOIN}._cache",),
    ),
    Shortcut(
        "spooled-blocks",
        "Nothing changes a spilled row.",
        "spilled-windows",
        never(f"{SPOOL}.__getitem__", "self._cache.get(number)"),
        around(f"{SPOOL}.__getitem__", _audit_block),
        (f"{SPOOL}._cache",),
    ),
    Shortcut(
        "value-lists",
        "Values that are equal in SQL are equal in a set.",
        "long-lists",
        declining("sql.expression.value_lists:as_value_list"),
    ),
    Shortcut(
        "kept-value-sets",
        "The parameters of an execution do not change.",
        "longest-lists",
        never(TO_SET, "latest[0] is params"),
        around(TO_SET, _audit_value_set),
    ),
    Shortcut(
        "hashed-children",
        "No row gains a deleted parent during a cascade.",
        "cascades",
        never("sql.executor.writes.actions:ChildFinder.read", "self._scans == SCANS_BEFORE_HASHING + 1"),
    ),
    Shortcut(
        "absent-keys",
        "A key that was absent when it was locked needs no read.",
        "new-order",
        never(f"{STORE}._lock", "acquired.exists.get(each) is False"),
    ),
    Shortcut(
        "column-encoding",
        "A column is encoded like each of its values.",
        "executemany",
        together(
            never("sql.storage.key_encoding:encode_keys", "len(rows) >= COLUMN_ROWS_MIN"),
            always("sql.storage.row_encoding:RowLayout.encode_rows", "count < COLUMN_ROWS_MIN"),
        ),
    ),
    Shortcut(
        "column-parameters",
        "A column of plain values needs no conversion.",
        "executemany",
        never("sql.session.executemany:_check_column", "valid"),
    ),
    Shortcut(
        "copy-columns",
        "Rows of one line each can be split all at once.",
        "copy",
        declining("sql.copying.decoder:RowDecoder.feed_columns"),
    ),
    Shortcut(
        "csv-columns",
        "Regular lines can be split all at once.",
        "csv-import",
        declining("sql.shell.transfer.reading.records:Dialect.columns"),
    ),
    Shortcut(
        "json-lines",
        "Lines of one object each can be parsed all at once.",
        "json-import",
        together(declining(f"{JSON}:_parse_whole_lines"), declining(f"{JSON}:_parse_roughly")),
    ),
    Shortcut(
        "import-columns",
        "A column is converted like each of its values.",
        "csv-import",
        replaced("sql.shell.transfer.columns.converter:ColumnConverter._convert_in_bulk", _refuse_column),
    ),
)
