"""The verifier refuses damaged plans, wherever they are in a statement, and its work is linear."""

from dataclasses import replace

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Field
from argosy.sql.optimizer import optimizer
from argosy.sql.optimizer.search import scans
from argosy.sql.optimizer.verification.fields import verify
from argosy.sql.optimizer.visitor import transform_up
from argosy.sql.planner import plan
from tests.work import lines_of

pytestmark = pytest.mark.quick

STRAY = Field("stray", Type.BOOLEAN, False)
TEXT = Constant("a", Type.TEXT)


def refusal(run, statement):
    with pytest.raises(SqlError) as caught:
        run(statement)
    assert caught.value.state == "XX000"
    return str(caught.value)


def damage(monkeypatch, kind, change):
    """Change each node of a kind once the optimizer has finished."""

    def rule(root):
        return transform_up(root, lambda node: change(node) if isinstance(node, kind) else node)

    def damaged(root):
        return replace(root, source=rule(root.source)) if isinstance(root, plan.Write) else rule(root)

    def optimize(*arguments):
        root, init_plans = optimizer.optimize(*arguments)
        return damaged(root), tuple(replace(each, query=damaged(each.query)) for each in init_plans)

    monkeypatch.setattr("argosy.sql.executor.builder.optimize", optimize)


def setting(**changes):
    return lambda node: replace(node, **changes)


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT (SELECT sum(k) FROM t)",
        "SELECT (SELECT sum(k) FROM t WHERE c > n) FROM (SELECT 1 AS n)",
        "WITH r AS (SELECT random() FROM t) SELECT * FROM r x, r y",
        "INSERT INTO w SELECT k, 99, b FROM t",
        "UPDATE t SET a = 1",
        "DELETE FROM t",
    ],
)
def test_every_part_of_a_statement_is_verified(table, monkeypatch, statement):
    damage(monkeypatch, plan.Scan, setting(condition=STRAY))
    assert "Scan uses stray" in refusal(table, statement)


@pytest.mark.parametrize(
    ("statement", "kind", "change", "problem"),
    [
        ("SELECT a FROM t", plan.Scan, setting(fields=()), "Project uses t.a"),
        ("SELECT a FROM t", plan.Project, setting(expressions=(TEXT,)), "of type TEXT"),
        ("SELECT a FROM t", plan.Scan, setting(all_fields=()), "1 columns instead of 5"),
        ("DELETE FROM t", plan.Project, setting(expressions=(), fields=()), "Delete has 0 columns"),
        ("SELECT a FROM t UNION ALL SELECT 1", plan.SetOperation, setting(right=plan.NO_ROWS), "has 0 columns"),
        ("SELECT a FROM t EXCEPT SELECT 1", plan.SetOperation, setting(left=plan.Values((STRAY,), ())), "BOOLEAN"),
        ("SELECT a FROM t JOIN w ON a = y", plan.Join, setting(left_keys=(STRAY,)), "Join uses stray"),
        ("SELECT b, c FROM t ORDER BY b, c", plan.Sort, setting(presorted=1), "Sort relies on an order"),
        ("SELECT rank() OVER (ORDER BY b) FROM t", plan.Sort, lambda node: node.source, "Window relies on an order"),
        ("SELECT rank() OVER (ORDER BY k) FROM t", plan.Scan, setting(reverse=True), "Window relies on an order"),
        ("SELECT x FROM w GROUP BY x ORDER BY x LIMIT 1", plan.Scan, setting(reverse=True), "GroupBy relies"),
        (
            "SELECT k FROM t UNION ALL SELECT x FROM w ORDER BY 1 LIMIT 1",
            plan.Scan,
            setting(reverse=True),
            "SetOperation relies",
        ),
    ],
)
def test_a_damaged_node_is_refused(table, monkeypatch, statement, kind, change, problem):
    damage(monkeypatch, kind, change)
    assert problem in refusal(table, statement)


@pytest.mark.parametrize(
    "query",
    [
        "SELECT k FROM t ORDER BY k DESC",
        "SELECT k FROM t ORDER BY b",
        "SELECT a FROM t ORDER BY a NULLS LAST",
        "SELECT max(k) FROM t",
    ],
)
def test_a_sort_is_left_out_only_if_the_order_follows(table, monkeypatch, query):
    monkeypatch.setattr(scans, "_in_order", lambda scan, order: scan)
    assert "does not have the order that replaces a sort" in refusal(table, query)


def test_nulls_must_be_read_on_the_right_side(table, monkeypatch):
    def swap(node, entries):
        return replace(node, left=node.right, right=node.left) if isinstance(node, plan.SetOperation) else node

    monkeypatch.setattr(scans, "_expecting", swap)
    assert "does not have the order" in refusal(table, "SELECT a FROM t ORDER BY a NULLS LAST LIMIT 1")


def test_work_is_linear_in_the_depth_and_in_the_width():
    def work(depth, width):
        fields = tuple(replace(STRAY) for _ in range(width))
        keys = tuple(plan.SortKey(each, descending=False, nulls_first=True) for each in fields)
        node = plan.Sort(plan.Values(fields, ()), keys)
        for _ in range(depth):
            node = plan.Sort(plan.Filter(node, fields[0]), keys, presorted=width)
        for _ in range(depth):
            node = plan.Window(node, (), keys, (), ())
        for _ in range(depth):
            node = plan.DistinctOn(node, fields)
        return lines_of(lambda: verify(node))

    assert work(80, 10) < 8.5 * work(10, 10)
    assert work(10, 80) < 8.5 * work(10, 10)


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        (lambda node: node.source, "appears 0 times instead of 1"),
        (lambda node: replace(node, source=node), "appears 2 times instead of 1"),
        (lambda node: replace(node.source, condition=node.condition), "Scan would call set_config"),
    ],
)
def test_a_call_that_writes_is_neither_dropped_nor_copied_nor_moved(table, monkeypatch, change, problem):
    damage(monkeypatch, plan.Filter, change)
    assert problem in refusal(table, "SELECT k FROM t WHERE set_config('application_name', b, true) = 'a'")
