"""The helpers that test_safe_point.py shares with other tests."""

from argosy.node.base.coroutine import Sleep
from argosy.txn.gc.safe_point import CHECKPOINT_SECONDS
from argosy.txn.gc.worker import GC_START


class FakeGcWorker:
    """A fake GC worker that records its safe points and start position, with scripted progress and result."""

    def __init__(self) -> None:
        self.safe_points, self.finishes = [], True
        self.resumed_from, self.position = GC_START, GC_START

    def advance(self, safe_point, resume_from, on_progress):
        self.safe_points.append(safe_point)
        self.resumed_from = resume_from
        if self.position != GC_START:
            yield Sleep(2 * CHECKPOINT_SECONDS)
            yield from on_progress(self.position)
        return self.finishes
