"""The operator above each part of a plan that runs stored code."""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Rows
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory
from argosy.sql.executor.routines.frames import Frame
from argosy.sql.planner import plan


class Isolated:
    """An operator whose source reads the tables as they were at the start of the statement."""

    def __init__(self, source: Operator, frame: Frame, is_last: bool) -> None:
        self._source, self._frame, self._is_last = source, frame, is_last
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        if self.exhausted:
            return None
        with self._frame.reading():
            rows = yield from self._source.next()
        self.exhausted = rows is None or self._source.exhausted
        if self.exhausted and self._is_last:
            self._frame.finish_reading()
        return rows


def isolated(factory: OperatorFactory, prepared: plan.PreparedPlan, is_last: bool) -> OperatorFactory:
    """Return the factory for a part of a plan. Nothing is read after the part that `is_last`."""
    position = prepared.environment
    assert position is not None, "a plan that runs code has an environment"

    def build(execution: ExecutionContext) -> Operator:
        return Isolated(factory(execution), execution.params[position].session("frame"), is_last)

    return build
