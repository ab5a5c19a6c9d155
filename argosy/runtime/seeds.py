"""The check that all addresses given to a client lead to the same cluster.

A client with several addresses dials them all at once, and sends no request until they have answered. An address that
refuses the connection causes no delay. A silent address is awaited only for a short time after the first answer. If it
answers later and belongs to another cluster, a warning is logged, because the client is already in use by then.
"""

import logging
from collections.abc import Sequence
from math import inf
from typing import Any

from argosy.node.protocol.events import Connected, Disconnected
from argosy.node.transport.transport import Transport
from argosy.txn.client.connection.client import SEED_NODE

# After the first answer, the other addresses get this long or twice the first answer's latency, whichever is longer.
GRACE_SECONDS = 0.25
FAILED_DIAL = -1  # the connection id in the `Disconnected` event of a failed dial

_log = logging.getLogger("argosy")


class SeedCheck:
    """An event filter between the transport and the client, which consumes the events of its own dials.

    Once `decided` is true, the client has received exactly one event for these dials: the connection to the first
    address in the list that answered, or a failed dial if none did. With a `conflict`, the check is never decided.
    """

    def __init__(self, seeds: Sequence[str], transport: Transport, now: float) -> None:
        self.conflict: str | None = None
        self.decided = False
        self.wake_at = inf
        self._seeds = seeds
        self._transport = transport
        self._started = now
        # A negative node id accepts any node, and identifies the dial if it fails.
        self._seed_index_by_connection = {
            transport.dial(-1 - index, address, now): index for index, address in enumerate(seeds)
        }
        self._pending = set(range(len(seeds)))
        self._clusters: dict[int, bytes] = {}
        self._connected: dict[int, Connected] = {}

    @property
    def finished(self) -> bool:
        """Whether no further event can concern this check."""
        return self.decided and not self._seed_index_by_connection

    @property
    def failed(self) -> bool:
        """Whether the addresses lead to several clusters, or to no node at all."""
        return self.conflict is not None or not (self._pending or self._clusters)

    def filter(self, events: Sequence[Any], now: float) -> list[Any]:
        """Return the events that are meant for the client."""
        forwarded = [event for event in events if not self._consume(event, now)]
        if not self.decided and self.conflict is None and (not self._pending or now >= self.wake_at):
            self.wake_at = inf
            self.conflict = self._describe_conflict()
            if self.conflict is None:
                forwarded.append(self._decide())
        return forwarded

    def _consume(self, event: Any, now: float) -> bool:
        if type(event) is Disconnected and event.conn_id == FAILED_DIAL:
            if event.node >= 0:
                return False
            index = -1 - event.node
            self._pending.discard(index)
            self._seed_index_by_connection = {
                conn_id: other for conn_id, other in self._seed_index_by_connection.items() if other != index
            }
            return True
        if event.conn_id not in self._seed_index_by_connection:
            return False
        if type(event) is Connected:
            self._on_connected(event, now)
        elif type(event) is Disconnected:
            self._connected.pop(self._seed_index_by_connection.pop(event.conn_id), None)
        return True

    def _on_connected(self, event: Connected, now: float) -> None:
        index = self._seed_index_by_connection[event.conn_id]
        unknown = event.hello.cluster not in self._clusters.values()
        if not self._clusters:
            self.wake_at = now + max(GRACE_SECONDS, 2 * (now - self._started))
        self._pending.discard(index)
        self._clusters[index] = event.hello.cluster
        if not self.decided:
            self._connected[index] = event
            return
        self._transport.disconnect(event.conn_id)
        if unknown:
            _log.warning(
                "%s. %s answered late, and this client does not use it", self._describe_conflict(), self._seeds[index]
            )

    def _decide(self) -> Connected | Disconnected:
        self.decided = True
        if not self._connected:
            return Disconnected(FAILED_DIAL, SEED_NODE)
        chosen, *others = (event for _, event in sorted(self._connected.items()))
        del self._seed_index_by_connection[chosen.conn_id]
        for event in others:
            self._transport.disconnect(event.conn_id)
        return chosen

    def _describe_conflict(self) -> str | None:
        addresses: dict[bytes, list[str]] = {}
        for index, cluster in sorted(self._clusters.items()):
            addresses.setdefault(cluster, []).append(self._seeds[index])
        if len(addresses) < 2:
            return None
        description = "; ".join(
            f"cluster {cluster.hex()[:8]} at {', '.join(seeds)}" for cluster, seeds in addresses.items()
        )
        return (
            f"the addresses lead to {len(addresses)} different clusters: {description}. Pass the addresses of "
            "one cluster, and check whether a node was started on an empty directory without --join"
        )
