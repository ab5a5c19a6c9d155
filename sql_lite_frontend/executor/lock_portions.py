"""A query with SKIP LOCKED that runs several times, so that a loop locks its rows only as it comes to need them.

No operator stays open between two runs, because a changed row starts a query again, and the loop's body cannot be
repeated. Each run instead leaves out the rows that the earlier ones have returned.
"""

from collections.abc import Callable, Set
from typing import Final

from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Rows
from argosy.sql.expression.nodes import Expression
from argosy.sql.optimizer.outer_joins import is_unique
from argosy.sql.planner import effects, plan

FIRST_PORTION_ROWS: Final = 10  # as in PostgreSQL
# Each portion is twice the one before. The run after the largest takes all rows, so new ones cannot keep a loop going.
PORTION_ROWS_MAX: Final = 10_240
# These volatile calls may be repeated. Each run has the settings of the first, and the clock moves during one run too.
_REPEATABLE: Final = frozenset(("current_setting", "clock_timestamp"))


class Portions:
    """The progress of such a query. `node` is the Lock that is divided, and one of its targets identifies the rows.

    `size` limits the present run, unless it is None.
    """

    def __init__(self) -> None:
        self.node: plan.Lock | None = None
        self.target = 0
        self.size: int | None = FIRST_PORTION_ROWS
        self._returned: set[bytes | None] = set()
        self._present: list[bytes | None] = []

    def begin_run(self, prepared: plan.PreparedPlan) -> None:
        """Begin a run, or begin it again. A query that cannot be divided returns all its rows in the first."""
        self._present = []
        node = prepared.root
        while isinstance(node, (plan.Project, plan.Apply)):
            node = node.source
        self.node = node if isinstance(node, plan.Lock) else None
        if self._returned:
            if self.node is None:
                raise SqlError("55006", "cannot change a view or a function while the query of a loop is using it")
        elif self.node is not None:
            source = self.node.source
            targets = [at for at, each in enumerate(self.node.targets) if _has_distinct(source, set(each.key))]
            if targets and _can_repeat(prepared, self.node):
                self.target = targets[0]
            else:
                self.node = None

    def unreturned(self, key_of: Callable[[Row], bytes | None], rows: Rows) -> Rows:
        """Return the rows that no earlier run has returned."""
        return [row for row in rows if key_of(row) not in self._returned] if self._returned else rows

    def note(self, key_of: Callable[[Row], bytes | None], rows: Rows) -> Rows:
        """Note rows that the present run has locked, and return them."""
        self._present += map(key_of, rows)
        return rows

    def end_run(self) -> bool:
        """End a run that has succeeded, and return whether another must follow."""
        if self.size is None or len(self._present) < self.size:
            return False
        self._returned.update(self._present)
        self.size = 2 * self.size if self.size < PORTION_ROWS_MAX else None
        return True


def _can_repeat(prepared: plan.PreparedPlan, lock: plan.Lock) -> bool:
    """Return whether several runs of a query have the rows and the effects of one. An inner limit would apply twice."""
    query, candidates = (prepared.root, prepared.init_plans), (lock.source, prepared.init_plans)
    return not (
        any(each.volatile and each.name not in _REPEATABLE for each in plan.operations_in(query))
        or effects.reads_positions(query)
        or effects.may_write(candidates)
        or any(isinstance(each, (plan.Limit, plan.DistinctOn)) for each in plan.contents(candidates))
    )


def _has_distinct(node: plan.Node, key: Set[Expression]) -> bool:
    """Return whether the primary key of a table is in each row of a node, and differs between any two."""
    match node:
        case plan.Project():
            pairs = zip(node.fields, node.expressions, strict=True)
            return _has_distinct(node.source, {value for field, value in pairs if field in key})
        case plan.Filter() | plan.Sort() | plan.Apply():
            return _has_distinct(node.source, key)
        case plan.SetOperation(operator="union") if key <= set(node.left.fields) & set(node.right.fields):
            # Only the two halves of a scan that has its NULLs apart share their fields.
            return _has_distinct(node.left, key) and _has_distinct(node.right, key)
        case plan.Join(full=False) if key <= set(node.left.fields):
            has_one_partner = node.kind in ("semi", "anti") or is_unique(node.right, set(node.right_keys))
            return has_one_partner and _has_distinct(node.left, key)
        case plan.Join(kind="inner"):
            return is_unique(node.left, set(node.left_keys)) and _has_distinct(node.right, key)
    return isinstance(node, plan.Scan) and node.has_unique_key(key)
