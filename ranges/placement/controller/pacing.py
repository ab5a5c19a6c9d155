"""The pauses of the controller: between scheduling rounds, and between the polls of an operator."""

from collections.abc import Iterator, Sequence
from math import inf

from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.placement.protocol.config import (
    BACKLOG_OPERATORS,
    BUSY_PERCENT,
    FIRST_POLL_SECONDS,
    POLL_SECONDS,
    SCHEDULE_INTERVAL_SECONDS,
)
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.operators import Operator
lazy from argosy.ranges.placement.scheduler.health import alive_nodes


def poll_pauses(total_seconds: float = inf) -> Iterator[float]:
    """Yield pauses that grow to POLL_SECONDS and add up to `total_seconds`. Most changes need only the first."""
    waited = 0.0
    while waited < total_seconds:
        pause = min(max(FIRST_POLL_SECONDS, waited), POLL_SECONDS, total_seconds - waited)
        waited += pause
        yield pause


def wait_for_next_round(cluster_view: ClusterView, started: Sequence[Operator]) -> Coro[None]:
    """Wait for one interval, or only until a large round has finished on nodes with time to spare.

    The budgets then limit how many operators run at once, and not how many run per second.
    """
    if len(started) < BACKLOG_OPERATORS:
        yield Sleep(SCHEDULE_INTERVAL_SECONDS)
        return
    for pause in poll_pauses(SCHEDULE_INTERVAL_SECONDS):
        yield Sleep(pause)
        has_finished = not any(each.group_id in cluster_view.operators for each in started)
        if has_finished and all(cluster_view.load.busy(node) < BUSY_PERCENT for node in alive_nodes(cluster_view)):
            return
