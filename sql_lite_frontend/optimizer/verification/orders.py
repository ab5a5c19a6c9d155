"""The verification that each order on which a plan relies follows from its input.

A proof follows the order down through the nodes that keep it. It ends at a scan, or at the next node that promises an
order and has its own proof. It uses only the finished plan, and none of the search's reasoning.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from typing import NamedTuple

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field, Operation, conjoin, split_conjuncts
from argosy.sql.optimizer.constant_propagation import equated_fields
from argosy.sql.optimizer.outer_joins import non_null_fields
from argosy.sql.optimizer.search.paths import ORDER_NODES_MAX, Order, OrderKey, Promise, order_of
from argosy.sql.optimizer.visitor import original_value
from argosy.sql.planner import plan
lazy from argosy.sql.optimizer.conditions import fixed_values, is_null, negation
lazy from argosy.sql.optimizer.verification.errors import invalid_plan

_OrderUser = plan.Sort | plan.GroupBy | plan.Distinct | plan.DistinctOn | plan.Window | plan.SetOperation
_Streaming = plan.Filter | plan.Limit | plan.Lock | plan.DistinctOn | plan.Window | plan.ProjectSet | plan.Correlated
_Equalities = dict[Expression, set[Expression]]  # the values that are directly known to equal each value


class _Key(NamedTuple):
    """A key of a wanted order. Any of the equal `values` may provide it. A flag is None if it does not matter."""

    values: Set[Expression]
    descending: bool | None = None
    nulls_first: bool | None = None

    def is_fixed(self, known: Set[Expression]) -> bool:
        """Return whether the key is the same in all rows that agree in the `known` values."""
        return not (known.isdisjoint(self.values) and all(map(nodes.referenced_fields, self.values)))

    def is_met_by(self, given: OrderKey, can_be_null: Callable[[Expression], bool]) -> bool:
        """Return whether rows that are sorted by `given` are sorted by this key."""
        if given.value not in self.values or self.descending not in (None, given.descending):
            return False
        return self.nulls_first in (None, given.nulls_first) or not can_be_null(given.value)


def verify_promises(root: plan.Node, promises: Mapping[int, Sequence[Promise]]) -> None:
    """Raise XX000 unless each node for which the search has left out a sort has the order of that sort."""
    for node in plan.walk(root):
        for each in promises.get(id(node), ()):
            if not _has_order(each.node, _wanted(each.order), promises):
                raise invalid_plan(node, "does not have the order that replaces a sort")


def verify_input_order(node: plan.Node) -> None:
    """Raise XX000 if a node relies on an order that its input does not have."""
    if isinstance(node, _OrderUser) and not _has_ordered_input(node):
        raise invalid_plan(node, "relies on an order that its input does not have")


def _has_ordered_input(node: _OrderUser) -> bool:
    if isinstance(node, (plan.Window, plan.DistinctOn)):
        wanted = _runs_of(node)
    else:
        wanted = _wanted(order_of(node.keys[: node.presorted] if isinstance(node, plan.Sort) else node.order))
    match node:
        case plan.SetOperation():
            return all(_has_order(each, _through(wanted, node.fields, each.fields), {}) for each in plan.children(node))
        case plan.GroupBy():
            wanted = _through(wanted, node.fields, node.keys)
    return not wanted or _has_order(node.source, wanted, {})


def _runs_of(node: plan.Window | plan.DistinctOn) -> list[_Key]:
    """Return the order that a node needs to find its runs of equal keys. The runs may follow in any direction."""
    if isinstance(node, plan.DistinctOn):
        return [_Key({each}) for each in node.keys]
    return [*(_Key({each}) for each in node.partition), *_wanted(order_of(node.order))]


def _wanted(order: Order) -> list[_Key]:
    return [_Key({each.value}, each.descending, each.nulls_first if each.value.nullable else None) for each in order]


def _through(wanted: Sequence[_Key], fields: Iterable[Field], values: Iterable[Expression]) -> list[_Key]:
    """Return an order in terms of the input of a node whose leading fields have these values."""
    definitions = dict[Expression, Expression](zip(fields, values, strict=False))
    return [
        _Key(
            _without_large([nodes.substitute(each, definitions.get) for each in key.values]),
            key.descending,
            key.nulls_first if all(each.nullable for each in key.values) else None,
        )
        for key in wanted
    ]


def _without_large(equal_values: Sequence[Expression]) -> set[Expression]:
    """Drop the values that are too large to have provided an order, unless there are no others."""
    return {each for each in equal_values if not nodes.is_larger(each, ORDER_NODES_MAX)} or set(equal_values)


def _has_order(node: plan.Node, wanted: Sequence[_Key], promises: Mapping[int, Sequence[Promise]]) -> bool:
    equalities: _Equalities = {}
    while True:
        if isinstance(node, (plan.Window, plan.DistinctOn)) and _runs_of(node)[: len(wanted)] == wanted:
            return True
        if isinstance(node, plan.Project):
            wanted = _through(_with_equals(wanted, equalities), node.fields, node.expressions)
            equalities = {}
        elif isinstance(node, _Streaming) or (isinstance(node, plan.Join) and (node.lookup or node.keeps_order)):
            for one, other in _equal_pairs(node):
                equalities.setdefault(one, set()).add(other)
                equalities.setdefault(other, set()).add(one)
        else:
            return _produces_order(node, _with_equals(wanted, equalities))
        node = node.left if isinstance(node, plan.Join) else node.source
        if any(_follows(wanted, each.order) for each in promises.get(id(node), ())):
            return True


def _equal_pairs(node: plan.Node) -> Iterable[tuple[Expression, Expression]]:
    """Return the values that a node makes equal in all of its rows."""
    match node:
        case plan.Filter():
            return filter(None, map(equated_fields, split_conjuncts(node.condition)))
        case plan.Join(kind="inner"):
            others = filter(None, map(equated_fields, split_conjuncts(node.condition)))
            return (*zip(node.left_keys, node.right_keys, strict=True), *others)
        case plan.Lateral(outer=False):
            return node.equal_fields
    return ()


def _with_equals(wanted: Sequence[_Key], equalities: _Equalities) -> Sequence[_Key]:
    """Return an order whose keys also have the values that equal theirs."""
    if not equalities:
        return wanted
    widened = []
    for key in wanted:
        values = set(key.values)
        pending = list(values)
        while pending:
            found = equalities.get(pending.pop(), set()) - values
            values |= found
            pending += found
        widened.append(key._replace(values=values))
    return widened


def _produces_order(node: plan.Node, wanted: Sequence[_Key]) -> bool:
    """Return whether a node that does not simply pass on an order has the wanted one."""
    match node:
        case plan.Scan() | plan.Materialize() | plan.AdaptiveScan():
            return _ScanOrder(node).provides(wanted)
        case plan.Sort():  # Each window sorts by its own copies of the fields.
            if _follows(wanted, order_of(node.keys)):
                return True
            given = [each._replace(value=original_value(node, each.value)) for each in order_of(node.keys)]
            originals = [key._replace(values={original_value(node, each) for each in key.values}) for key in wanted]
            return _follows(originals, given)
        case plan.SetOperation(operator="union", order=()):
            return _has_nulls_apart(node, wanted)
        case plan.GroupBy() | plan.Distinct() | plan.SetOperation():
            return _follows(wanted, order_of(node.order))
    return _follows(wanted, ())


def _follows(
    wanted: Iterable[_Key],
    given: Iterable[OrderKey],
    fixed: Iterable[Expression] = (),
    can_be_null: Callable[[Expression], bool] = lambda value: value.nullable,
    is_unique: Callable[[Set[Expression]], bool] = lambda values: False,
) -> bool:
    """Return whether rows in the `given` order, which all agree in the `fixed` values, have the wanted order."""
    known = set(fixed)
    varying = (each for each in given if each.value not in known)
    following = next(varying, None)
    for key in wanted:
        if following is not None and following.value in key.values:
            if not (key.is_met_by(following, can_be_null) or key.is_fixed(known)):
                return is_unique(known)
            known.add(following.value)
            following = next(varying, None)
        elif not key.is_fixed(known):
            return is_unique(known)
    return True


class _ScanOrder:
    """The order of a scan. `fixed` has the values that are the same in all of its rows."""

    def __init__(self, node: plan.Scan | plan.CachedScan) -> None:
        self._scan = scan = node if isinstance(node, plan.Scan) else node.source
        self._condition = scan.original_condition or scan.condition
        if isinstance(node, plan.Materialize):
            self._condition = conjoin(self._condition, node.condition)
        self.conjuncts = split_conjuncts(self._condition)
        self.fixed = set(fixed_values(self._condition))
        self.fixed.update(
            each.arguments[0] for each in self.conjuncts if isinstance(each, Operation) and each.name == "is_null"
        )
        self._given: list[OrderKey] = []
        is_ordered = True
        for offset, key in enumerate(map(scan.key_expression, scan.index.entry_columns)):
            is_single = offset < len(scan.span.equal) and plan.is_single(scan.span.equal[offset])
            if offset in scan.index.normalized:  # Such a key neither identifies its values nor has their order.
                is_ordered = is_ordered and is_single
            elif is_single:
                self.fixed.add(key)
            elif is_ordered:
                self._given.append(OrderKey(key, descending=scan.reverse, nulls_first=not scan.reverse))

    def provides(self, wanted: Sequence[_Key]) -> bool:
        """Return whether the scan has the wanted order."""
        is_one_row = self._scan.is_point and self._scan.span.is_single
        return is_one_row or _follows(wanted, self._given, self.fixed, self.can_be_null, self._is_unique)

    def can_be_null(self, value: Expression) -> bool:
        """Return whether a value may be NULL in some row."""
        if (
            isinstance(value, Field)
            and value in self._scan.all_fields
            and self._scan.table.columns[value.position].not_null
        ):
            return False
        is_excluded = negation(is_null(value)) in self.conjuncts or value in non_null_fields(self._condition)
        return value.nullable and not is_excluded

    def _is_unique(self, values: Set[Expression]) -> bool:
        return self._scan.has_unique_key(each for each in values if not self.can_be_null(each))

    def shared_values(self, other: "_ScanOrder") -> Set[Expression]:
        """Return the values that both scans fix in the same way."""
        return fixed_values(conjoin(*set(self.conjuncts).intersection(other.conjuncts))).keys()


def _has_nulls_apart(union: plan.SetOperation, wanted: Sequence[_Key]) -> bool:
    """Return whether two ordered scans, of which one has the NULLs of the first key, follow each other in order."""
    scans = []
    for operand in plan.children(union):
        while isinstance(operand, plan.Filter) or (
            isinstance(operand, plan.Project) and operand.expressions == operand.fields
        ):
            operand = operand.source
        if not isinstance(operand, (plan.Scan, plan.CachedScan)):
            return False
        scans.append(_ScanOrder(operand))
    left, right = scans
    shared = left.shared_values(right)
    splits = {True: (left, right), False: (right, left)}  # by whether NULL comes first
    for key in wanted:
        for nulls_first, (nulls, others) in splits.items():
            is_split = any(is_null(each) in nulls.conjuncts and not others.can_be_null(each) for each in key.values)
            if is_split and (key.nulls_first in (None, nulls_first) or key.is_fixed(shared)):
                return left.provides(wanted) and right.provides(wanted)
        if not key.is_fixed(shared):
            return False
    return True
