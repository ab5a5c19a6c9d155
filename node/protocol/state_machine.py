"""The interface between a replica and the state machine that it replicates.

The higher layers implement `StateMachine`, and store their data through `StateView`. The node layer sees that data as
an ordered map of bytes. A row's key has a prefix, which is the encoded user key, and a suffix, which orders the rows of
that key. No prefix may be a proper prefix of another.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from struct import Struct
from typing import Any, Final, Protocol

from argosy.node.base.codec import Dispatchable, FastStruct
from argosy.node.base.coroutine import Coro
from argosy.node.base.records import Record
from argosy.node.raft.messages import Configuration
lazy from argosy.node.base.footprint import Footprint
lazy from argosy.node.protocol.recorder import Recorder

BLOCK_ROWS: Final = 128
CUT_BYTES: Final = 4_400  # of a value that is cut. They hold a header with the longest key.
HEAD_END: Final = Struct(">1sI")
HEAD_SUFFIX: Final = slice(None, -HEAD_END.size)
HEAD_FIRST_BYTE: Final = -HEAD_END.size
HEAD_VALUE_SIZE: Final = slice(HEAD_FIRST_BYTE + 1, None)


def row_head(row: tuple[bytes, bytes] | None) -> bytes:
    """Return a row's suffix, the first byte of its value (or zero), and the value's size. None gives empty bytes."""
    return b"" if row is None else row[0] + HEAD_END.pack(row[1], len(row[1]))


class StateView(Protocol):
    """The applied rows of one node, ordered by (prefix, suffix).

    With `cut`, a read may return only the first CUT_BYTES of a longer value, so that its cost does not grow with the
    values. Replicas cut different rows. A caller that gets exactly that length asks `value_size` or `get` for the rest.
    """

    def get(self, prefix: bytes, suffix: bytes, cut: bool = False) -> bytes | None:
        """Return the value of one row, or None."""
        ...

    def value_size(self, prefix: bytes, suffix: bytes) -> int:
        """Return the size of a row's whole value, or 0 if there is no such row, at the cost of a read with `cut`."""
        ...

    def get_many(self, prefixes: list[bytes], suffix: bytes) -> list[bytes | None]:
        """Return the result of `get` for each prefix, at a lower cost if they are sorted."""
        ...

    def rows(self, prefix: bytes, start: bytes = b"", cut: bool = False) -> Iterator[tuple[bytes, bytes]]:
        """Yield the (suffix, value) of each row with this prefix, in ascending order from the suffix `start`."""
        ...

    def first_row(self, prefix: bytes, cut: bool = False) -> tuple[bytes, bytes] | None:
        """Return the first (suffix, value) with this prefix, or None. Most lookups need no more than that."""
        ...

    def first_heads(self, prefixes: list[bytes]) -> list[bytes]:
        """Return the `row_head` of each prefix's first row, at a lower cost than as many calls of `first_row`."""
        ...

    def first_rows(
        self, start: bytes, end: bytes, reverse: bool = False, cut: bool = False
    ) -> Iterator[tuple[bytes, bytes, bytes]]:
        """Yield the first row of each prefix of `scan`, descending if `reverse`. Seeks pass over the other rows."""
        ...

    def scan(self, start: bytes, end: bytes, cut: bool = False) -> Iterator[tuple[bytes, bytes, bytes]]:
        """Yield (prefix, suffix, value) for `start <= prefix < end`, in ascending order."""
        ...

    def block_bounds(self, start: bytes, end: bytes, limit: int) -> list[bytes]:
        """Return the first `limit` ascending positions that divide a span into blocks of about BLOCK_ROWS rows.

        This reads no rows. A position need not be a prefix, and replicas have different ones.
        """
        ...

    def segment_sizes(self, start: bytes, end: bytes, limit: int) -> list[tuple[bytes, int]]:
        """Return the position and the bytes of the first `limit` segments of durable rows that begin in a span.

        This reads no rows. The positions are like those of `block_bounds`.
        """
        ...

    def put(self, prefix: bytes, suffix: bytes, value: bytes) -> None:
        """Write one row. Only `StateMachine.apply` may call this."""
        ...

    def put_many(self, prefixes: list[bytes], suffix: bytes, values: Sequence[bytes | None]) -> None:
        """Write one row with the same suffix for each of the distinct prefixes. A value of None deletes it."""
        ...

    def delete(self, prefix: bytes, suffix: bytes) -> None:
        """Delete one row if it exists. Only `StateMachine.apply` may call this."""
        ...

    def note_empty(self, start: bytes, end: bytes) -> None:
        """Note that all rows with `start <= prefix < end` have just been deleted. This changes no result of a read."""
        ...


def whole_size(view: StateView, prefix: bytes, suffix: bytes, value: bytes) -> int:
    """Return the size of a value that may be cut."""
    size = len(value)
    return view.value_size(prefix, suffix) if size == CUT_BYTES else size


def whole_value(view: StateView, prefix: bytes, suffix: bytes, value: bytes) -> bytes:
    """Return all of a value that may be cut."""
    whole = view.get(prefix, suffix) if len(value) == CUT_BYTES else value
    assert whole is not None, "a row cannot vanish while it is read"
    return whole


class Caller(Protocol):
    """The user who has sent a request, as access control sees it (node/raftstore/access.py)."""

    user: str

    def check(self, message: Any) -> Any:
        """Return the `Denied` reply for a request or a part of one, or None if the user may send it."""
        ...

    def filter_reply(self, reply: Any) -> Any:
        """Return the reply that the user gets."""
        ...


class Request(FastStruct):
    """One attempt of a request from a client or node, from its arrival until its reply.

    `arrived_at` is a time on the node's clock. `ts` is the timestamp fetched for the request after its arrival, or 0.
    If `batch` is set, this object stands for those requests, which share one log entry. `keys_scanned` is the work done
    by a long query. `caller` is set if the reply must pass through access control. `progress` is the state of a query
    that takes several steps, or of a write that waits in a queue. `recorder` is set if the request is traced.
    """

    conn_id: int
    request_id: int
    group_id: int
    range_version: int
    body: bytes
    message: Dispatchable
    arrived_at: float
    ts: int = 0
    batch: "Sequence[Request]" = ()
    keys_scanned: int = 0
    caller: Caller | None = None
    progress: Any = None
    recorder: "Recorder | None" = None


class BatchedCommand(Protocol):
    """The message of a log entry that several requests share."""

    def split_results(self, applied: "ApplyResult", batch: Sequence[Request]) -> "Iterable[ApplyResult]":
        """Split the entry's result into one per request. This is called only on the replica where they wait."""
        ...


class Proposal(FastStruct):
    """The admission of a command. The leader's `header` precedes the command's bytes in the log entry.

    Adjacent proposals with the same `combine` function may share an entry (node/replica/proposal_batch.py). It is
    called with two or more (proposal, request) pairs, and returns the entry's body and its message.

    A command that `can_wait` has registered nothing. The leader may admit it again a little later, so that it shares
    the replication of another command.

    A `body` is logged in place of the request's bytes. Applying either must give the same rows and the same reply.
    `before` is a command of the leader itself, which precedes this one.
    """

    header: bytes
    combine: Callable[[Sequence[Any]], tuple[bytes, BatchedCommand]] | None = None
    can_wait: bool = False
    body: bytes = b""
    before: "tuple[Proposal, Request] | None" = None


@dataclass(slots=True)
class Wait:
    """The decision to park a request until `token` is woken or the background `coroutine` ends.

    The request is then evaluated again from the start (rule L4). At most one coroutine runs per token, and later
    requests with the same token wait for that one.
    """

    token: Hashable
    coroutine: Coro[Any] | None = None
    timeout: float = 10.0
    repeats: bool = False  # An applied command has had no effect, and is evaluated again in place of its reply.


# The decision to fetch a timestamp into `Request.ts`, and then evaluate the query again.
WAIT_FOR_TIMESTAMP: Final = Wait(("timestamp",))


class Answer(FastStruct):
    """The decision to answer a request with the message `reply`."""

    reply: Any


class GrantReadIndex(Record):
    """The decision to grant a follower read.

    The replica replies with a `ReadIndexGrant` for the last index that it has handed out for applying.
    """


class StartGroup(Record):
    """An effect of applying a split: create this node's replica of the new right-hand group.

    `configuration` is the encoded Raft configuration, and `machine_state` is the state machine's encoded state.
    """

    group_id: int
    replica_id: int
    configuration: bytes
    machine_state: bytes


class StopGroup(Record):
    """An effect of applying a merge: remove this node's replica of the absorbed group, but keep its rows.

    That replica must be frozen for `merge_id`, which implies that it holds everything its group ever applied.
    """

    group_id: int
    merge_id: int


class NotifyObserver(Record):
    """An effect of a rare change that operators want to know about: call the store's `ReplicaObserver`."""


class DeferredReply(Record):
    """The reply of a command that has changed nothing, if it needs a large value.

    The replica that answers calls `read` before it applies another entry, and only if its reply budget has room.
    """

    read: Callable[[], Dispatchable]


class ApplyResult(FastStruct):
    """The result of applying one entry. The reply and effects are the same on every replica, apart from statistics.

    Requests parked on `wake_tokens` are retried. `wait`, if set, delays the leader's reply until its token is woken.
    For a batched entry, `batch_waits` has such waits by the request's position in the batch. An entry that starts or
    stops a group writes no rows, and sets `previous_state` to the encoded state from before it.
    """

    reply: Any
    wake_tokens: Sequence[Hashable] = ()
    effects: Sequence[StartGroup | StopGroup | NotifyObserver] = ()
    wait: Wait | None = None
    batch_waits: Mapping[int, Wait] | None = None
    previous_state: bytes | None = None


class StateMachine(Protocol):
    """The state machine that a group replicates.

    1. `apply` is serial and deterministic. It must not depend on a clock, randomness or the node's identity.
    2. `admit` and `read` are called only on a leader that has applied an entry of its own term (rule L1). `read` also
       needs a lease, or a ReadIndex round that started after the request arrived.
    3. Unreplicated leader state exists only between `on_become_leader` and `on_step_down`.
    4. `configuration` is the applied configuration, which the replica sets.
    """

    configuration: Configuration
    frozen_merge_id: int  # The merge for which the range is frozen, or 0 while it serves.
    may_have_tasks: bool  # While this is False, `background_tasks` need not be called.

    @property
    def size(self) -> int:
        """The approximate bytes of a snapshot, or 0 if they are not counted."""
        ...

    @property
    def membership_locked(self) -> bool:
        """Whether membership changes are forbidden because a merge depends on the current members."""
        ...

    def has_absorbed(self, other: "StateMachine") -> bool:
        """Return whether the overlapping `other` was merged into this range for good, so its replica may be removed."""
        ...

    def encode_state(self) -> bytes:
        """Encode the small durable state, such as the descriptor and GC bounds, stored with the applied index."""
        ...

    def span(self) -> tuple[bytes, bytes]:
        """Return the half-open interval of key prefixes that this state machine owns and that its snapshots contain."""
        ...

    def span_of_state(self, machine_state: bytes) -> tuple[bytes, bytes]:
        """Return the span of an encoded state, without changing this state machine."""
        ...

    def restore(self, machine_state: bytes) -> None:
        """Reset to an encoded state and the rows in the view, after a snapshot or at startup."""
        ...

    def request_footprint(self, request: Request) -> Footprint:
        """Return the rows that `admit` or `read` is expected to read."""
        ...

    def entry_footprint(self, body: bytes, request: Request | None) -> Footprint:
        """Return the rows that `apply` is expected to read."""
        ...

    def admit(self, request: Request, now: float) -> Proposal | Answer | Wait:
        """Decide on the leader whether to propose, answer or park a command, in one atomic step (rule L4)."""
        ...

    def apply(self, body: bytes, request: Request | None) -> ApplyResult:
        """Apply an entry's header and command. `request` is the leader's own, if known, which saves decoding it."""
        ...

    def read(self, request: Request, now: float) -> Answer | Wait | GrantReadIndex:
        """Answer a query, park it, or grant a follower read."""
        ...

    def drop_caches(self) -> None:
        """Discard what a query may have left half changed, after it has raised an exception."""
        ...

    def on_become_leader(self, term: int) -> None:
        """Create empty leader state. This is called when the new leader has applied an entry of its own term."""
        ...

    def on_step_down(self) -> None:
        """Discard the leader state. Pending proposals will not be answered."""
        ...

    def background_tasks(self, now: float) -> Sequence[Coro[Any]]:
        """Return new coroutines for the leader to run in the background. Each is returned only once.

        Examples are fetching a new leader's first timestamp (rule L2) and extending the timestamp window.
        """
        ...
