"""The requests that draw the values of a sequence and read its position (rules SQ2, SQ5 and SQ6)."""

from typing import ClassVar, Final, Protocol, cast

from argosy.node.base.codec import Message
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import SQL_SPACE, encode_key, is_valid_key
from argosy.ranges.base.sql_layout import CatalogPart, part_key
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.mvcc import decode_intent
from argosy.ranges.state.requests import RangeQuery
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.replies import ReadResponse
from argosy.txn.protocol.validation import is_valid_txn_id, require
from argosy.txn.requests.read import ReadRequest
from argosy.txn.requests.shapes import AtKey, SnapshotQuery
from argosy.txn.sequences.model import Position, Progression

COUNTERS_PREFIX: Final = SQL_SPACE + part_key(CatalogPart.COUNTERS)
DRAWN_VALUES_MAX: Final = 1 << 40


class DrawnValues(Message, frozen=True, tag=Tag.DRAWN_VALUES):
    """The `count` values that end at the encoded `position`. There are none if the sequence is at its limit.

    `read_ts` is the request's timestamp, and `version` that of the counter.
    """

    read_ts: int
    version: int
    position: bytes
    count: int


class LateDraw(Message, frozen=True, tag=Tag.LATE_DRAW):
    """The reply that nothing was drawn, because `read_ts` or the counter's `version` is above the request's bound."""

    read_ts: int
    version: int


class CounterValue(Message, frozen=True, tag=Tag.COUNTER_VALUE):
    """The encoded position of a counter without the unused values of its window, or None for a missing key."""

    position: bytes | None


class Windows(Protocol):
    """The windows of a node, as the requests use them."""

    def draw(self, machine: RangeStateMachine, request: "DrawValues", read_ts: int, version: int) -> Answer | Wait:
        """Hand out values of a counter whose newest version is `version`, or wait for a reservation."""

    def position(self, key: bytes, version: int) -> Position | None:
        """Return the position inside the window that a version of a counter has reserved, if this node has it."""


class DrawValues(AtKey, RangeQuery, Message, frozen=True, tag=Tag.DRAW_VALUES):
    """A request for 1 to `count` values above `floor`. The `progression` is known to be valid up to `max_ts`.

    `draw_id` is the same in all attempts. With `logs_ahead`, the leader may reserve values for later draws too.

    Replies: DrawnValues, LateDraw, Locked or Refused.
    """

    draw_id: bytes
    key: bytes
    progression: Progression
    count: int
    floor: int | None
    logs_ahead: bool
    max_ts: int
    needs_timestamp: ClassVar[bool] = True
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        progression = self.progression
        require(is_valid_txn_id(self.draw_id) and _is_counter(self.key), "a draw needs an id and the key of a counter")
        require(
            0 < self.count <= DRAWN_VALUES_MAX
            and progression.increment != 0
            and progression.minimum <= progression.maximum,
            f"a draw needs a count from 1 to {DRAWN_VALUES_MAX}, an increment other than 0, and limits in order",
        )

    def key_access(self) -> KeyAccess:
        """Return the write, whose value is not known yet."""
        return KeyAccess(writes=((self.key, b""),))

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Wait for the counter's other writers, and draw from the node's window.

        A lock refuses the draw at once, so that its statement waits where deadlocks are detected.
        """
        intent, version = machine.mvcc.intent_and_latest(encode_key(self.key))
        if max(request.ts, version) > self.max_ts:
            return Answer(LateDraw(request.ts, version))
        if intent is not None:
            return machine.wait_for_intent(decode_intent(self.key, intent))
        if (gate := machine.active_leader_state.write_gate) is not None:
            delay = gate.delay(((self.key, b""),), TIMESTAMP_MAX, request, patience=0.0)
            if delay is not None:
                return delay
        return cast(Windows, machine.sequence_windows).draw(machine, self, request.ts, version)


class ReadCounter(AtKey, SnapshotQuery, Message, frozen=True, tag=Tag.READ_COUNTER):
    """A read of a counter at `read_ts`, or now if that is 0. Replies: CounterValue or BelowSafePoint."""

    key: bytes
    read_ts: int
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(_is_counter(self.key), "a read of a counter needs the key of one")
        ReadRequest((self.key,), self.read_ts).check()

    def key_access(self) -> KeyAccess:
        """Return the key."""
        return KeyAccess((self.key,))

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Read the key (rules R1 to R4), and leave out the values that its window still has."""
        outcome = ReadRequest((self.key,), self.read_ts).read(machine, request, now)
        if not isinstance(outcome, Answer) or type(outcome.reply) is not ReadResponse:
            return outcome
        stored = outcome.reply.values[0]
        version = machine.mvcc.visible_version(encode_key(self.key), outcome.reply.read_ts)
        position = cast(Windows, machine.sequence_windows).position(self.key, version)
        return Answer(CounterValue(stored if position is None else position.encode()))


def _is_counter(key: bytes) -> bool:
    return is_valid_key(key) and key.startswith(COUNTERS_PREFIX)
