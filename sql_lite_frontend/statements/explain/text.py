"""The text of a plan.

A plan is printed one node per line, with inputs indented below their parent. Each scan is annotated with the ranges
that its spans currently cover, and with the work that is pushed down to them.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import EXPLAIN_RANGES_MAX, EXPLAIN_SPANS_MAX
from argosy.sql.base.rows import Value
from argosy.sql.executor.pushed.translation import Pushdown, push_aggregation, push_scan, push_top, scan_below
from argosy.sql.executor.scan import SpanEvaluator
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.planner import plan
from argosy.sql.planner.stored.host_data import Validity, has_doubtful_order, is_outdated, validity_of
from argosy.sql.planner.stored.indexes import lacks_formulas
from argosy.sql.storage.index_entries import shown_key_column, shown_key_names
from argosy.sql.storage.key_encoding import prefix_end
from argosy.sql.storage.long_keys import stored_key
from argosy.sql.storage.terms import is_unbuilt
from argosy.txn.client.database import KvDatabase

Annotator = Callable[[plan.Root], str]  # Returns the annotation for a node's line.


def format_plan(prepared: plan.PreparedPlan, *annotators: Annotator) -> list[str]:
    """Format a plan and its uncorrelated subqueries as lines of text."""
    lines = list(_format_tree(prepared.root, 0, annotators))
    for each in prepared.init_plans:
        lines += [f"{each.name}: {each.kind}, once", *_format_tree(each.query, 1, annotators)]
    return lines


def _format_tree(node: plan.Root, depth: int, annotators: Sequence[Annotator]) -> Iterator[str]:
    annotations = filter(None, (each(node) for each in annotators))
    yield "  " * depth + _format_node(node) + "".join(f"  ({each})" for each in annotations)
    for each in plan.children(node):
        yield from _format_tree(each, depth + 1, annotators)


def locate_scans(prepared: plan.PreparedPlan, database: KvDatabase, params: Sequence[Value]) -> Coro[dict[int, str]]:
    """Describe the ranges that each scan reads and the work that they do, keyed by the `id` of the scan node.

    If the spans depend on values that are known only at run time, the description covers the whole table or index.
    """
    descriptions: dict[int, str] = {}
    lookup_scans: set[int] = set()
    reductions: dict[int, str] = {}
    stack: list[plan.Root] = [prepared.root, *(each.query for each in prepared.init_plans)]
    while stack:
        node = stack.pop()
        stack += plan.children(node)
        if isinstance(node, plan.Join) and node.lookup:
            lookup_scans.add(id(node.right))
        if isinstance(node, plan.GroupBy) and (pushdown := push_aggregation(node)) is not None:
            reductions[id(node.source)] = _describe_pushdown(pushdown, "partial aggregates")
        if isinstance(node, plan.Sort) and (pushdown := push_top(node)) is not None:
            reductions[id(scan_below(node))] = _describe_pushdown(pushdown, "first rows")
        if isinstance(node, plan.Scan):
            qualifier = "some of " if node.key_sources or id(node) in lookup_scans else ""
            try:
                bounds = _stored_bounds(node, params)
            except IndexError, SqlError:  # A parameter is not known yet or is invalid.
                qualifier, bounds = "some of ", [(node.prefix, prefix_end(node.prefix))]
            descriptions[id(node)] = qualifier + (yield from _describe_ranges(bounds, database))
            if id(node) not in lookup_scans:
                descriptions[id(node)] += reductions.get(id(node)) or _describe_pushdown(push_scan(node), "projection")
    return descriptions


def _stored_bounds(scan: plan.Scan, params: Sequence[Value]) -> list[tuple[bytes, bytes]]:
    span = SpanEvaluator(scan)
    if span.buckets is None or scan.span.is_full:
        return span.bounds(params)
    if not scan.is_point:
        return span.buckets.stored_spans(span.bounds(params))
    keys = (stored_key(each, span.buckets) for each in span.prefixes(params))
    return [(key, key + b"\x00") for key in keys]


def _describe_pushdown(pushdown: Pushdown | None, output: str) -> str:
    if pushdown is None:
        return ""
    condition = "filter" if pushdown.residual is None else f"filter {pushdown.condition}"
    return f"; pushed down: {output if pushdown.condition is None else f'{condition}, {output}'}"


def _describe_ranges(bounds: list[tuple[bytes, bytes]], database: KvDatabase) -> Coro[str]:
    group_ids: dict[int, None] = {}
    for start, end in bounds[:EXPLAIN_SPANS_MAX]:
        group_ids.update(dict.fromkeys((yield from database.group_ids_for_span(start, end))))
    qualifier = "or more " if len(bounds) > EXPLAIN_SPANS_MAX else ""
    if not group_ids:
        return "no range"
    if len(group_ids) == 1 and not qualifier:
        return f"range {next(iter(group_ids))}"
    id_list = ", ".join(map(str, list(group_ids)[:EXPLAIN_RANGES_MAX])) + (
        ", …" if len(group_ids) > EXPLAIN_RANGES_MAX else ""
    )
    return f"{len(group_ids)} {qualifier}ranges: {id_list}"


def _format_node(node: plan.Root) -> str:
    match node:
        case plan.Scan():
            return _format_scan(node)
        case plan.Values():
            return f"rows: {len(node.rows)}"
        case plan.Filter():
            return f"filter {node.condition}"
        case plan.Join():
            return _format_join(node)
        case plan.GroupBy():
            keys = f" by {_comma_list(node.keys)}" if node.keys else ""
            return (
                f"group{keys}{_format_input_order(node.order)}: {_comma_list(map(_format_aggregate, node.aggregates))}"
            )
        case plan.Project():
            return f"project {_comma_list(node.expressions)}"
        case plan.Sort():
            limit_note = "" if node.limit_hint is None else f", keep {node.limit_hint}"
            return (
                "sort by "
                + ", ".join(_format_sort_key(key) for key in node.keys)
                + _format_input_order(node.keys[: node.presorted])
                + limit_note
            )
        case plan.Lock():
            policies = {"wait": "", "nowait": " nowait", "skip": " skip locked"}
            return "lock " + ", ".join(
                f"{each.table.name} for {each.mode}{policies[each.policy]}" for each in node.targets
            )
        case plan.Limit():
            offset = "" if node.offset is None else f" after {node.offset}"
            return f"limit {'all' if node.limit is None else node.limit}{offset}"
        case plan.Apply():
            arguments = _comma_list(node.arguments) or "value from further outside"
            return f"{node.result_field}: {node.kind}, for each {arguments}" + (
                f" if {node.guard}" if node.guard else ""
            )
        case plan.Materialize():
            pairs = [f"{key} = {value}" for key, value in zip(node.keys, node.values, strict=True)]
            return f"keep rows{f' by {_comma_list(pairs)}' if pairs else ''}"
        case plan.SetOperation():
            return f"{node.operator}{' all' if node.all else ''}{_format_input_order(node.order)}"
        case plan.Insert():
            return f"insert {node.table.name}{_format_on_conflict(node)}{_format_returning(node)}"
        case plan.Update() | plan.Delete() | plan.Merge():
            return f"{type(node).__name__.lower()} {node.table.name}{_format_returning(node)}"
    return _format_query_node(node)


def _format_query_node(node: plan.Root) -> str:
    match node:
        case plan.Window():
            calls = (
                _format_aggregate(each.aggregate) if each.aggregate else f"{each.name}({_comma_list(each.arguments)})"
                for each in node.calls
            )
            partition = f" for each {_comma_list(node.partition)}" if node.partition else ""
            order = f" by {_comma_list(map(_format_sort_key, node.order))}" if node.order else ""
            return f"window{partition}{order}: {_comma_list(calls)}"
        case plan.AdaptiveScan():
            return f"after {node.probes_max:,} outer rows, keep the rows of {node.source.table.name}"
        case plan.Distinct():
            return f"distinct{_format_input_order(node.order)}"
        case plan.DistinctOn():
            return f"distinct on {_comma_list(node.keys)}"
        case plan.Recursive():
            return f"recursive {node.name}: union{' all' if node.all else ''}"
        case plan.SystemScan():
            return str(node)
        case plan.WorkTable():
            return f"latest rows of {node.name}"
        case plan.ProjectSet():
            return f"rows of {_comma_list(node.calls)}{'' if node.ordinality is None else ', numbered'}"
        case plan.Lateral():
            return f"{'left ' if node.outer else ''}lateral join, for each {_comma_list(node.arguments)}"
        case plan.Series():
            return f"series from {node.start} to {node.stop} by {node.step}"
    return type(node).__name__.lower()


def _format_on_conflict(node: plan.Insert) -> str:
    conflict, table = node.conflict, node.table
    if conflict is None:
        return ""
    if conflict.alternative:
        return f" or {conflict.alternative}"
    keys = (shown_key_names(table, each) for each in conflict.targets)
    prefix = f" on conflict {', '.join(f'({each})' for each in keys)} do "
    update = conflict.update
    if update is None:
        return f"{prefix}nothing"
    new_row = update.row[len(update.old_positions) :]
    assignments = ", ".join(
        f"{table.columns[position].name} = {new_row[position]}" for position in update.set_positions
    )
    where = "" if update.condition is None else f" where {update.condition}"
    return f"{prefix}update {assignments}{where}"


def _format_returning(node: plan.Write) -> str:
    return "" if node.returning is None else f" returning {_comma_list(node.returning.expressions)}"


def _comma_list(parts: Iterable[object]) -> str:
    return ", ".join(map(str, parts))


def _format_sort_key(key: plan.SortKey) -> str:
    return f"{key.field}{' descending' if key.descending else ''}{'' if key.nulls_first else ', NULL last'}"


def _format_input_order(keys: Sequence[plan.SortKey]) -> str:
    return f", input sorted by {_comma_list(each.field for each in keys)}" if keys else ""


def _format_aggregate(aggregate: plan.Aggregate) -> str:
    inner = "*" if aggregate.argument is None else str(aggregate.argument)
    separator = "" if aggregate.separator is None else f", {aggregate.separator!r}"
    return f"{aggregate.name}({'distinct ' if aggregate.distinct else ''}{inner}{separator})"


def _format_key_source(source: plan.Scan | plan.InvertedLookup) -> str:
    if isinstance(source, plan.Scan):
        return f"{_index_label(source)} {_format_span(source)}"
    return f"index {source.index.name} [{' and '.join(map(str, source.conjuncts))}]"


def _format_span(scan: plan.Scan) -> str:
    if scan.key_sources:
        return "by " + " or ".join(map(_format_key_source, scan.key_sources))
    names = [shown_key_column(scan.table, scan.index, position) for position in scan.index.entry_columns]
    constraints = [_format_equality(name, values) for name, values in zip(names, scan.span.equal, strict=False)]
    next_column = names[len(scan.span.equal)] if len(scan.span.equal) < len(names) else ""
    for end, sign in ((scan.span.low, ">"), (scan.span.high, "<")):
        if end == plan.ABOVE_NULL:
            constraints.append(f"{next_column} is not null")
        elif end is not None:
            column, value = next_column, str(end.value)
            if end.further:
                column = f"({_comma_list(names[len(scan.span.equal) :][: len(end.further) + 1])})"
                value = f"({_comma_list((end.value, *end.further))})"
            constraints.append(f"{column} {sign}{'=' if end.inclusive else ''} {value}")
    return f"[{' and '.join(constraints)}]" if constraints else "[all]"


def _format_scan(scan: plan.Scan) -> str:
    name = scan.table.name if scan.alias == scan.table.name else f"{scan.table.name} as {scan.alias}"
    method = "get" if scan.is_point else "scan"
    if not scan.index.is_primary:
        name += f" by index {scan.index.name}{' alone' if scan.is_covering else ''}"
    parts = [f"{method} {name}", _format_span(scan)]
    if scan.index.bucket_count and not (scan.is_point or scan.key_sources):
        parts.append(f"in {scan.index.bucket_count} buckets")
    if scan.reverse:
        parts.append("backwards")
    if scan.limit_hint is not None:
        parts.append(f"few: {scan.limit_hint}")
    parts.append(f"columns {_comma_list(each.name for each in scan.fields) or 'none'}")
    if scan.condition is not None:
        parts.append(f"where {scan.condition}")
        unbuilt = (each.name for each in scan.table.indexes if scan.span.is_full and is_unbuilt(scan.table, each))
        parts += [f"(index {each} is unbuilt: run REINDEX)" for each in unbuilt]
    for each in scan.table.indexes:
        if is_outdated(scan.table, each) or (not scan.span.equal and has_doubtful_order(scan.table, each)):
            command = "ANALYZE" if validity_of(scan.table, each) is Validity.UNCHECKED else "REINDEX"
            parts.append(f"(index {each.name} is outdated: run {command})")
        elif lacks_formulas(scan.table, each):
            parts.append(f"(index {each.name} rounds after each operator: run REINDEX)")
    return " ".join(parts)


def _format_equality(name: str, values: Sequence[Expression]) -> str:
    if isinstance(values[0], Operation) and plan.is_subquery_values(values[0]) and len(values) == 1:
        return f"{name} in {values[0].arguments[0]}"
    if len(values) > 1:
        return f"{name} in ({_comma_list(values)})"
    return f"{name} is null" if values[0] == plan.NULL else f"{name} = {values[0]}"


def _index_label(scan: plan.Scan) -> str:
    return "key" if scan.index.is_primary else f"index {scan.index.name}"


def _format_join(join: plan.Join) -> str:
    method = "lookup" if join.lookup else "hash" if join.left_keys else "nested"
    keys = [f"{left} = {right}" for left, right in zip(join.left_keys, join.right_keys, strict=True)]
    on_clause = f" on {' and '.join(keys)}" if keys else ""
    where_clause = "" if join.condition is None else f" where {join.condition}"
    kind = "" if join.kind == "inner" else f"{join.kind} "
    return f"{method} {kind}join{on_clause}{where_clause}"


def counted(number: int, noun: str) -> str:
    """Return a number with its noun, as in `1 row` and `2,000 rows`."""
    return f"{number:,} {noun}{'' if number == 1 else 's'}"
