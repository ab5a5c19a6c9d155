"""The optimizer's rules, and the alternatives of its search other than full scans, hashing and full sorts."""

from dataclasses import replace

from tests.shortcuts.hooks import Shortcut, always, around, declining, never, replaced

# The indexes that these workloads need beyond the primary keys.
INDEXES = (
    "CREATE INDEX ON orders (o_totalprice)",
    "CREATE INDEX ON orders (lower(o_clerk))",
    "CREATE INDEX ON orders (o_custkey) WHERE o_orderstatus = 'P'",
    "CREATE INDEX ON part USING gin (to_tsvector('simple', p_name))",
)
_SEARCH = "sql.optimizer.search"


def _rule(target: str, assumes: str, workload: str) -> Shortcut:
    def apply(hook, original, root, *arguments, **named):
        rewritten = original(root, *arguments, **named) if hook.is_on else root
        hook.takes(not hook.is_on or rewritten != root)
        return rewritten

    name = target.partition(":")[2].replace("_", "-")
    return Shortcut(name, assumes, workload, around(f"sql.optimizer.{target}", apply))


def _without_indexes(is_excluded):
    def usable(hook, original, scan):
        return (each for each in original(scan) if not is_excluded(each) or hook.takes())

    return around(f"{_SEARCH}.spans:usable_indexes", usable)


def _forwards_only(hook, original, scan, order):
    ordered = original(scan, order)
    return None if ordered and ordered.reverse and not hook.takes() else ordered


def _in_written_order(hook, original, orders, search, graph, goal):
    original(orders, search, graph, goal)
    if not orders._streamed and not hook.takes():
        graph.required = [(1 << number) - 1 for number in range(len(graph.inputs))]
        start = orders._start
        orders._start = lambda number: None if number else start(number)


def _whole_index(scan, index):
    return replace(scan, index=index, original_condition=scan.condition)


SHORTCUTS = (
    _rule(
        "subqueries:join_subqueries",
        "NULL and false have the same effect in a filter.",
        "SELECT count(*) FROM orders WHERE EXISTS (SELECT FROM customer WHERE c_custkey = o_orderkey)",
    ),
    _rule(
        "filter_pushdown:fold_constants",
        "An operation that is not volatile depends only on its arguments.",
        "SELECT count(*) FROM orders WHERE reverse(o_comment) < md5(repeat('a', 100))",
    ),
    _rule(
        "outer_joins:simplify_outer_joins",
        "A strict condition discards the padded rows.",
        "SELECT count(*) FROM lineitem LEFT JOIN orders ON o_orderkey = l_orderkey WHERE o_custkey = 7",
    ),
    _rule(
        "disjunctions:factor_disjunctions",
        "The conditions that leave an OR cannot fail.",
        "SELECT count(*) FROM orders, nation WHERE o_custkey = n_nationkey AND n_regionkey = 1"
        " OR o_custkey = n_nationkey AND o_orderkey < 9",
    ),
    _rule(
        "constant_propagation:propagate_constants",
        "Equal values of one type compare alike.",
        "SELECT count(*) FROM lineitem JOIN orders ON o_orderkey = l_orderkey WHERE o_orderkey < 100",
    ),
    _rule(
        "filter_pushdown:push_filters",
        "A condition selects the same rows below a node as above it.",
        "SELECT o_clerk FROM orders WHERE o_orderkey = 7",
    ),
    _rule(
        "column_pruning:prune_columns",
        "An unused value that is not volatile has no effect.",
        "SELECT l_tax FROM lineitem",
    ),
    _rule(
        "late_subqueries:postpone_subqueries",
        "A subquery has the same result above a join, a filter or a limit.",
        "SELECT (SELECT count(*) FROM lineitem WHERE l_orderkey = o_orderkey) FROM orders ORDER BY -o_orderkey LIMIT 1",
    ),
    _rule(
        "projection_merge:merge_projections",
        "A renamed field has the values of its original.",
        "SELECT count(*) FROM region JOIN (SELECT o_orderkey AS k FROM orders) o ON k = r_regionkey",
    ),
    _rule(
        "optimizer:choose_methods",
        "All alternatives for a node have the same rows.",
        "SELECT o_clerk FROM orders WHERE o_orderkey = 7",
    ),
    _rule(
        "limits:push_limits",
        "No node between a limit and its sort drops rows.",
        "SELECT l_tax FROM lineitem LIMIT 1 OFFSET (SELECT 1)",
    ),
    _rule(
        "materialization:materialize_scans",
        "A scan has the same rows for every outer row.",
        "SELECT (SELECT count(*) FROM customer WHERE c_nationkey = n_nationkey) FROM nation",
    ),
    _rule(
        "system_keys:add_system_keys",
        "A filter or a join drops the rows that the keys exclude.",
        "SELECT attname FROM pg_class c JOIN pg_attribute ON attrelid = c.oid WHERE relname = 'orders'",
    ),
    Shortcut(
        "join-removal",
        "A left join on a unique key keeps each row once.",
        "SELECT count(*) FROM orders LEFT JOIN customer ON c_custkey = o_custkey",
        declining("sql.optimizer.outer_joins:keeps_each_row_once", False),
    ),
    Shortcut(
        "index-spans",
        "Keys sort as their values do.",
        "SELECT o_clerk FROM orders WHERE o_orderkey < 7",
        replaced(f"{_SEARCH}.spans:_constrain_scan", _whole_index),
    ),
    Shortcut(
        "unique-key-first",
        "One row has every order.",
        "new-lookups",
        never(f"{_SEARCH}.scans:scan_paths", "candidate.is_point and candidate.span.is_single"),
    ),
    Shortcut(
        "secondary-indexes",
        "An index has an entry for each row.",
        "SELECT o_clerk FROM orders WHERE o_totalprice = 7",
        _without_indexes(lambda index: not index.is_primary),
    ),
    Shortcut(
        "expression-indexes",
        "Equal expressions have the same values.",
        "SELECT o_orderkey FROM orders WHERE lower(o_clerk) = 'a'",
        _without_indexes(lambda index: index.expressions),
    ),
    Shortcut(
        "partial-indexes",
        "The condition implies the index's predicate.",
        "SELECT o_clerk FROM orders WHERE o_custkey = 7 AND o_orderstatus = 'P'",
        _without_indexes(lambda index: index.predicate),
    ),
    Shortcut(
        "reverse-scan",
        "An index that is read backwards has the opposite order.",
        "SELECT o_clerk FROM orders ORDER BY o_orderkey DESC LIMIT 1",
        around(f"{_SEARCH}.scans:_in_order", _forwards_only),
    ),
    Shortcut(
        "index-union",
        "Each row of an OR is found for one of its branches.",
        "SELECT o_clerk FROM orders WHERE o_orderkey = 7 OR o_totalprice = 7",
        always(f"{_SEARCH}.scans:_key_sets", "len(branches) > UNION_BRANCHES_MAX"),
    ),
    Shortcut(
        "gin-lookup",
        "A matching row has the terms of the search.",
        "SELECT p_name FROM part WHERE to_tsvector('simple', p_name) @@ 'forest'",
        declining("sql.optimizer.inverted:inverted_lookups", []),
    ),
    Shortcut(
        "nulls-apart",
        "The scans of the NULLs and of the other values have the same columns.",
        "SELECT o_totalprice FROM orders ORDER BY 1 LIMIT 1",
        declining(f"{_SEARCH}.scans:_with_nulls_apart"),
    ),
    Shortcut(
        "min-max",
        "The first row of an order has the extreme value.",
        "SELECT min(o_orderkey), max(o_orderkey) FROM orders",
        declining(f"{_SEARCH}.min_max:min_max_path"),
    ),
    Shortcut(
        "omitted-sort",
        "The input already has the order.",
        "SELECT o_clerk FROM orders ORDER BY o_orderkey LIMIT 1",
        never(f"{_SEARCH}.paths:Search.sorts", "self.without_sort(node, Goal(order, share))"),
    ),
    Shortcut(
        "incremental-sort",
        "The input is sorted by the first keys.",
        "SELECT l_tax FROM lineitem ORDER BY l_orderkey, l_tax LIMIT 1",
        always(f"{_SEARCH}.paths:Search.sorts", "share == 1"),
    ),
    Shortcut(
        "early-sort",
        "The joins above a sort keep its order.",
        "SELECT l_tax FROM orders JOIN lineitem ON l_orderkey = o_orderkey ORDER BY o_comment, l_tax LIMIT 1",
        never(f"{_SEARCH}.paths:Search.sorted_early", "goal.share < 1"),
    ),
    Shortcut(
        "merge-append",
        "Both operands of a union have the order.",
        "SELECT o_orderkey FROM orders UNION ALL SELECT l_orderkey FROM lineitem ORDER BY 1 LIMIT 1",
        always(f"{_SEARCH}.operators:_merge", "goal.share == 1"),
    ),
    Shortcut(
        "ordered-groups",
        "The rows of a group are adjacent.",
        "SELECT l_orderkey, count(*) FROM lineitem GROUP BY 1 ORDER BY 1 LIMIT 1",
        always(f"{_SEARCH}.operators:_grouping", "goal.share == 1"),
    ),
    Shortcut(
        "join-order",
        "A join can follow any inputs that have the fields of its condition.",
        "SELECT count(*) FROM lineitem JOIN orders ON o_orderkey = l_orderkey WHERE o_totalprice = 7",
        around(f"{_SEARCH}.join_order:_OrderSearch.__init__", _in_written_order),
    ),
    Shortcut(
        "semi-join-first",
        "A semi-join equals a join with the different keys.",
        "SELECT count(*) FROM lineitem WHERE l_orderkey IN (SELECT n_regionkey FROM nation)",
        declining(f"{_SEARCH}.join_order:_as_inner_input"),
    ),
    Shortcut(
        "lookup-join",
        "Equal values of one type have the same key.",
        "SELECT o_clerk FROM nation JOIN orders ON o_orderkey = n_nationkey",
        declining(f"{_SEARCH}.join_methods:JoinStep._lookup_in"),
    ),
    Shortcut(
        "swapped-hash-join",
        "An inner join is symmetric.",
        "SELECT count(*) FROM orders JOIN customer ON c_nationkey = o_custkey JOIN nation ON n_name = c_name",
        never(f"{_SEARCH}.join_methods:JoinStep.methods", "can_swap"),
    ),
    Shortcut(
        "correlated-join",
        "A join's condition can filter its right side for each left row.",
        "SELECT count(*) FROM region JOIN lineitem ON l_orderkey BETWEEN r_regionkey AND r_regionkey + 1",
        never(f"{_SEARCH}.join_methods:JoinStep.methods", "self._subquery"),
    ),
    Shortcut(
        "adaptive-scan",
        "The rows of one key have the order of their table.",
        "SELECT sum((SELECT count(*) FROM lineitem WHERE l_orderkey = o_orderkey)) FROM orders",
        declining("sql.optimizer.materialization:_reads_in_table_order", False),
    ),
    Shortcut(
        "shared-hash-table",
        "The stored side of a join does not depend on the outer row.",
        "SELECT (SELECT count(*) FROM customer LEFT JOIN orders ON o_custkey = c_custkey"
        " WHERE c_nationkey = n_nationkey) FROM nation",
        never("sql.optimizer.materialization:_materialize", "not effects.has_effect(node.right)", False),
    ),
)
