"""The rules and the alternatives that have shaped a plan. They have the names of their shortcuts."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from argosy.sql.optimizer import optimizer
from argosy.sql.planner import plan
from tests.shortcuts.patching import wrap
from tests.sql.optimizer.checked_rules import rule_name, verify_after_every_rule


def _name(rule) -> str:
    return rule_name(rule).replace("_", "-")


def _tables(root: plan.Root) -> list[str]:
    return list(dict.fromkeys(each.alias for each in plan.walk(root) if isinstance(each, plan.Scan)))


def _passes_fields_on(node: plan.Node) -> bool:
    return isinstance(node, plan.Project) and node.expressions == node.fields


# The alternatives that a node of the finished plan shows.
_VISIBLE = {
    "full-scan": (plan.Scan, lambda scan: scan.span.is_full and not scan.key_sources),
    "index-spans": (plan.Scan, lambda scan: not scan.span.is_full),
    "unique-key-first": (plan.Scan, lambda scan: scan.is_point and scan.span.is_single),
    "secondary-indexes": (plan.Scan, lambda scan: not scan.index.is_primary),
    "expression-indexes": (plan.Scan, lambda scan: scan.index_expressions),
    "partial-indexes": (plan.Scan, lambda scan: scan.index.predicate),
    "reverse-scan": (plan.Scan, lambda scan: scan.reverse),
    "index-union": (plan.Scan, lambda scan: len(scan.key_sources) > 1),
    "gin-lookup": (plan.Scan, lambda scan: plan.InvertedLookup in map(type, scan.key_sources)),
    "nulls-apart": (plan.SetOperation, lambda union: union.fields and union.fields == union.left.fields),
    "merge-append": (plan.SetOperation, lambda union: union.order),
    "full-sort": (plan.Sort, lambda sort: not sort.presorted),
    "incremental-sort": (plan.Sort, lambda sort: sort.presorted),
    "hashed-groups": (plan.GroupBy | plan.Distinct, lambda groups: not groups.order),
    "ordered-groups": (plan.GroupBy | plan.Distinct, lambda groups: groups.order),
    "hash-join": (plan.Join, lambda join: not join.lookup),
    "lookup-join": (plan.Join, lambda join: join.lookup),
    "early-sort": (plan.Join, lambda join: (join.lookup or join.keeps_order) and isinstance(join.left, plan.Sort)),
    "shared-hash-table": (plan.Join, lambda join: join.shares_right),
    "semi-join-first": (plan.Distinct, lambda keys: _passes_fields_on(keys.source)),
    "adaptive-scan": (plan.AdaptiveScan, lambda scan: True),
}
# The other alternatives, by the function that builds their node or their path.
_BUILDERS = {
    "swapped-hash-join": "join_methods:JoinStep._swapped_join",
    "correlated-join": "join_methods:JoinStep._correlated_join",
    "min-max": "min_max:min_max_path",
    "omitted-sort": "paths:Search.without_sort",
}
RULES = tuple(dict.fromkeys(map(_name, (optimizer.join_subqueries, *optimizer.rules(None)))))
CHOICES = (*RULES, *_VISIBLE, *_BUILDERS, "join-order", "join-removal")


class _Recorder:
    def __init__(self, report: Callable[[set[str]], None]) -> None:
        self._report = report
        self._names = set()
        self._built = []

    def optimize(self, original, *arguments):
        self._names = set()
        self._built = []
        root, init_plans = original(*arguments)
        for part in (root, *(each.query for each in init_plans)):
            for node in plan.walk(part):
                self._names.update(
                    name for name, (kind, test) in _VISIBLE.items() if isinstance(node, kind) and test(node)
                )
        self._report(self._names)
        return root, init_plans

    def apply_rule(self, original, root, rule):
        rewritten = original(root, rule)
        if rewritten != root:
            self._names.update(self._changes(_name(rule), root, rewritten))
        return rewritten

    def _changes(self, rule: str, before: plan.Root, after: plan.Root) -> Iterator[str]:
        yield rule
        if rule == "prune-columns" and plan.contains(before, plan.Join) and not plan.contains(after, plan.Join):
            yield "join-removal"
        if rule == "choose-methods":
            chosen = set(map(id, plan.walk(after)))
            yield from (name for name, node in self._built if id(node) in chosen)
            if _tables(before) != _tables(after):
                yield "join-order"

    def builder(self, name: str) -> Callable:
        def build(original, *arguments):
            built = original(*arguments)
            self._built.append((name, getattr(built, "node", built)))
            return built

        return build


def record_choices(patch: pytest.MonkeyPatch, report: Callable[[set[str]], None]) -> None:
    """Report the CHOICES of each new plan: the rules that have changed it, and the alternatives that have won."""
    recorder = _Recorder(report)
    wrap(patch, "sql.optimizer.optimizer:optimize", recorder.optimize)
    wrap(patch, "sql.optimizer.optimizer:apply_rule", recorder.apply_rule)
    for name, target in _BUILDERS.items():
        wrap(patch, f"sql.optimizer.search.{target}", recorder.builder(name))


def watch_plans(patch: pytest.MonkeyPatch, path: str) -> None:
    """Verify plans after every rule, and append a line with the CHOICES of each to a file."""

    def append(names: set[str]) -> None:
        with Path(path).open("a", encoding="utf-8") as output:
            print(*names, file=output)

    record_choices(patch, append)
    verify_after_every_rule(patch)
