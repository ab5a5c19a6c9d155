"""Split from node/protocol/events.py: AddressBook, LocalStorePort, LogStorePort, NodeIdentity, StateStorePort, S"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from argosy.node.base.coroutine import Coro, DoneCallback, Send
from argosy.node.protocol.events import Effects, LogRecord, RecoveredLog
from argosy.node.protocol.state_machine import Request, StateMachine, StateView


class LogStorePort(Protocol):
    """One log on disk for all groups of a node."""

    def recover(self) -> dict[int, RecoveredLog]:
        """Read everything once, before the first submit."""
        ...

    def submit(self, record: LogRecord) -> None:
        """Write it durably, in its own thread; `Synced` follows. Never blocks."""
        ...

    def compact(self, group_id: int, index: int) -> None:
        """The group needs no entry at or below `index` any more."""
        ...


# -- state -------------------------------------------------------------------------------------------------------


class StateStorePort(StateView, Protocol):
    """The applied rows of a node: an overlay in memory over an environment that a writer makes durable."""

    def replica_states(self) -> dict[int, tuple[int, bytes]]:
        """At start: group -> (durable applied index, the group's mark)."""
        ...

    def commit_batch(self, group_id: int, index: int, replica_state: bytes | None) -> None:
        """The rows put since the last seal belong to `group` and bring it to `index`: one atomic batch.

        `mark` None: unchanged. The batch goes to the writer; `Flushed` follows some time later.
        """
        ...

    def flush(self) -> None:
        """Have what is sealed made durable soon, not only when it is worth a commit."""
        ...

    def load(self) -> float:
        """How full the overlay is; at 1 the host admits no more writes, at 2 it follows none but group 0's."""
        ...

    def export_snapshot(self, export_id: int, group_id: int, start: bytes, end: bytes) -> None:
        """Copy the rows of a span as the environment durably holds them, with the group's durable applied index
        and mark, aside; `Dumped` follows."""
        ...

    def restore(
        self,
        group_id: int,
        index: int,
        replica_state: bytes,
        start: bytes,
        end: bytes,
        chunks: Sequence[bytes],
        tombstones: Sequence[tuple[int, bytes]] = (),
    ) -> None:
        """In one commit: clear the span, take the chunks' rows, set the mark, and for each (group, tombstone) of
        `gone` that group's; `Restored` follows. Nobody may read the span meanwhile."""
        ...

    def destroy_group(self, group_id: int, tombstone: bytes, span: tuple[bytes, bytes] | None) -> None:
        """Remove a group's rows (if `span`) and set its mark to a tombstone, in one commit; `Flushed(((group, 0),))`
        follows."""
        ...

    def digest(self, group_id: int, index: int, start: bytes, end: bytes) -> None:
        """Compute the digest of a span as it is now, just after `group` was sealed at `index`. `Digested` follows,
        unless the writer process dies first."""
        ...

    def verify(self, start: bytes, end: bytes, segments: int) -> tuple[bytes, int]:
        """Verify the durable rows at the start of a span, in work bounded by `segments`.

        Returns the key at which to continue, and the number of rows. Raises `CorruptionError`, and `Failed` follows.
        """
        ...

    def mark_diverged(self, group_id: int, replica_id: int) -> None:
        """Record that a replica differs from its majority. `Failed` follows, and the next start quarantines it."""
        ...

    def discard_corrupt_files(self) -> None:
        """Delete the data that was kept for quarantined replicas."""
        ...


class StorePort(Protocol):
    """A node's host, as a driver sees it."""

    @property
    def wake_at(self) -> float:
        """When `step` must be called next even if nothing happens, in seconds of the node's clock."""
        ...

    def step(self, now: float, events: Sequence[Any]) -> Effects:
        """Take what happened; return what to do. Never blocks."""
        ...


class LocalStorePort(StorePort, Protocol):
    """A host whose callers are in its own process."""

    def spawn(self, now: float, coroutine: Coro[Any], done: DoneCallback) -> bool:
        """Between two steps: run a flow of a caller in this process as far as it goes without a wait.

        `done(result, error)` is called at its end, maybe at once. Has it left anything to do? Then `wake_at` may have
        changed.
        """
        ...

    def try_read(self, now: float, instruction: Send) -> Any:
        """Between two steps: the reply to a caller's query, if it is known and leaves nothing to do; else None."""
        ...


# -- what a host is made of --------------------------------------------------------------------------------------------


class AddressBook(Protocol):
    """Where nodes live, as far as this node knows."""

    def address(self, node: int) -> str | None:
        """The address of a node."""
        ...

    def pd_addresses(self) -> tuple[tuple[int, str], ...]:
        """(node, address) of group 0's members, for handshakes."""
        ...

    def update_pd_nodes(self, nodes: tuple[tuple[int, str], ...]) -> None:
        """A handshake named group 0's members."""
        ...


@dataclass(frozen=True, slots=True)
class NodeIdentity:
    """Who a node is: `life` counts its starts and is durable before it speaks; `labels` are those of this life."""

    cluster: bytes
    node: int
    incarnation: int
    address: str
    labels: tuple[tuple[str, str], ...] = ()


@dataclass(slots=True)
class StoreHooks:
    """What higher floors supply: machines, services, ticks and routes.

    `tick` is one that can be had at once, in this step (O3); None where it must be asked for, by `ticks`.
    """

    create_machine: Callable[[int, bytes, StateStorePort], StateMachine]
    services: Mapping[type, Callable[[Request], Coro[Any]]]
    fetch_timestamps: Callable[[int], Coro[int | None]]
    try_timestamp: Callable[[], int | None]
    routes: AddressBook
