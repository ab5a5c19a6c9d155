"""Admin requests to a cluster, whether or not the benchmark started it."""

from collections.abc import Callable, Iterator, Sequence
from typing import Any

from argosy.bench.results.errors import BenchFailed
from argosy.cli.support.admin_client import AdminSession, list_ranges
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro, Gather, Send, Sleep
from argosy.node.base.errors import ArgosyError
from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit, ListNodes, NodeStatus, RangeStatus
from argosy.runtime import remote
from argosy.runtime.monitoring.messages import GetNodeMetrics, NodeMetricsResponse
from argosy.txn.client.database import KvDatabase

SPLIT_SECONDS_MAX = 90.0
BACKOFF_SECONDS_MIN = 0.05
BACKOFF_SECONDS_MAX = 2.0  # The longest delay between attempts at the same split.
REQUEST_TIMEOUT_SECONDS = 10.0
CONCURRENT_SPLITS = 64


class ClusterAdmin:
    """The admin requests of a cluster. A subclass provides its addresses."""

    tls_dir: str | None = None

    def address(self) -> str:
        """Return the comma-separated addresses of the nodes."""
        raise NotImplementedError

    def request(self, message: Any) -> Any:
        """Return the placement driver's reply to a request. Raises `Unavailable`, or BenchFailed if refused."""
        with remote.admin_client(self.address(), self.tls_dir) as send:
            reply = send(message)
        if isinstance(reply, Refused):
            raise BenchFailed(f"{message}: {reply.reason}")
        return reply

    def run(self, operation: Callable[[KvDatabase], Coro[object]]) -> None:
        """Run an operation on a connection of its own. Raises BenchFailed."""
        try:
            with remote.open_connection(self.address(), self.tls_dir) as (connection, driver):
                driver.run(operation(connection.core))
        except ArgosyError as error:
            raise BenchFailed(str(error)) from error

    def metrics(self) -> list[NodeMetricsResponse]:
        """Return the counters and gauges of every node. Raises BenchFailed if one does not answer."""
        addresses = {each.node: each.address for each in self.nodes()}
        replies = []

        def ask(database: KvDatabase) -> Coro[None]:
            database.router.range_cache.update_addresses(addresses.items())
            for node in addresses:
                reply = yield Send(node, PD_GROUP_ID, 0, GetNodeMetrics(with_gauges=True), REQUEST_TIMEOUT_SECONDS)
                if not isinstance(reply, NodeMetricsResponse):
                    raise BenchFailed(f"node {node} did not report its metrics (reply: {reply})")
                replies.append(reply)

        self.run(ask)
        return replies

    def nodes(self) -> tuple[NodeStatus, ...]:
        """Return the status of every node, as the placement driver sees it."""
        statuses: tuple[NodeStatus, ...] = self.request(ListNodes()).nodes
        return statuses

    def ranges(self) -> list[RangeStatus]:
        """Return the status of every range, in key order."""
        return list_ranges(AdminSession(self.address(), self.tls_dir, as_json=False).request)

    def split_at(
        self,
        keys: Sequence[bytes],
        timeout: float = SPLIT_SECONDS_MAX,
        progress: Callable[[int], None] = lambda done: None,
        key_space: bytes = USER_SPACE,
    ) -> None:
        """Split so that a range starts at each of the sorted `keys` in `key_space`.

        The splits run in rounds of bisection. Those of one round affect different ranges, so they run concurrently.
        `progress` receives the number of finished splits.
        """
        done = 0
        with remote.open_connection(self.address(), self.tls_dir) as (connection, driver):

            def split_all(remaining: Iterator[bytes]) -> Coro[None]:
                nonlocal done
                for key in remaining:
                    yield from split(key)
                    done += 1
                    progress(done)

            def split(key: bytes) -> Coro[None]:
                reply: Any = None
                pause = BACKOFF_SECONDS_MIN
                while not isinstance(reply, Done):
                    if connection.clock.now() > deadline:
                        raise BenchFailed(f"could not split at {key!r} within {timeout:.0f} s (last reply: {reply})")
                    reply = yield from connection.core.router.call_pd(
                        AdminSplit(key_space + key), REQUEST_TIMEOUT_SECONDS
                    )
                    if not isinstance(reply, Done):
                        yield Sleep(pause)  # The range is in its cooldown, or the nodes are busy.
                        pause = min(2 * pause, BACKOFF_SECONDS_MAX)

            def split_by_level() -> Coro[None]:
                for level in _bisection_levels(keys):
                    remaining = iter(level)
                    yield from Gather(tuple(split_all(remaining) for _ in range(min(len(level), CONCURRENT_SPLITS))))

            deadline = connection.clock.now() + timeout
            driver.run(split_by_level())


class ExistingCluster(ClusterAdmin):
    """A cluster that someone else runs."""

    def __init__(self, addresses: str, tls_dir: str | None) -> None:
        self._addresses, self.tls_dir = addresses, tls_dir

    def address(self) -> str:
        """Return the addresses that the user gave."""
        return self._addresses


def _bisection_levels(keys: Sequence[bytes]) -> list[list[bytes]]:
    """Group sorted keys into levels: the middle key, then the middle keys of both halves, and so on."""
    levels, spans = [], [(0, len(keys))]
    while spans:
        level, deeper = [], []
        for first, last in spans:
            if first < last:
                middle = (first + last) // 2
                level.append(keys[middle])
                deeper += [(first, middle), (middle + 1, last)]
        levels.append(level)
        spans = deeper
    return levels
