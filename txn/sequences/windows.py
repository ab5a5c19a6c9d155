"""The values of sequences that a node has reserved through the log, and hands out from memory (rules SQ1 to SQ3)."""

from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from argosy.node.base.coroutine import Coro, Gather, Signal, Sleep
from argosy.node.base.coroutine import Wait as WaitForSignal
from argosy.node.base.errors import ArgosyError, Malformed
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.state_machine import Answer, Wait
from argosy.node.raftstore.store import Store
from argosy.ranges.base.keys import SQL_SPACE, encode_key
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.routing.router import Router
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, VersionMismatch
from argosy.txn.sequences.model import Position
lazy from argosy.txn.sequences.messages import DrawnValues, DrawValues

VALUES_AHEAD: Final = 32  # as in PostgreSQL
REPLIES_MAX: Final = 1_024  # A draw that is repeated after this many others skips its first values.
IDLE_SECONDS: Final = 5.0
SWEEP_SECONDS: Final = 0.25
STOP_SECONDS: Final = 1.0  # A node without a quorum must still stop soon.


@dataclass(slots=True)
class _Window:
    """The unused `values` that a `version` of a counter has reserved. They follow `position`.

    `writing` exists while the node writes the counter. `waiting` has the count of each draw that waits, by its id.
    `machine` is the range that has served the last draw, at the time `used_at`.
    """

    machine: RangeStateMachine
    used_at: float
    position: Position
    version: int
    values: range = range(0)
    writing: Signal | None = None
    waiting: dict[bytes, int] = field(default_factory=dict)

    def take(self, wanted: range) -> range:
        """Remove and return the first of the `wanted` values, as far as the window has them."""
        if not wanted or wanted.step != self.values.step or wanted[0] not in self.values:
            return range(0)
        available = self.values[self.values.index(wanted[0]) :]
        taken = available[: len(wanted)]
        self.values = available[len(taken) :]
        self.position = Position(self.position.epoch, taken[-1], True)
        return taken


class SequenceWindows:
    """The windows of one node, by the range keys of their counters. A task sweeps them for as long as there are any."""

    def __init__(self, store: Store, router: Router) -> None:
        self._store = store
        self._router = router
        self._windows: dict[bytes, _Window] = {}
        self._replies: dict[tuple[bytes, bytes], DrawnValues | Refused] = {}  # by key and draw id
        # A program may end without closing its embedded node, and must leave no gap even then.
        self._values_ahead = 0 if store.settings.is_embedded else VALUES_AHEAD

    @cached_property
    def _database(self) -> KvDatabase:
        """The client that writes counters. Its id takes random numbers, on whose order the recorded seeds depend."""
        return KvDatabase(self._router, SQL_SPACE)

    def draw(self, machine: RangeStateMachine, request: DrawValues, read_ts: int, version: int) -> Answer | Wait:
        """Hand out values of a counter whose newest version is `version`, or wait for a reservation."""
        if (earlier := self._replies.get((request.key, request.draw_id))) is not None:
            return Answer(earlier)
        window = self._windows.get(request.key)
        if window is None or (window.writing is None and window.version != version):
            try:
                window = self._open(machine, request)
            except Malformed:
                return Answer(Refused("the counter of the sequence is damaged; use ALTER SEQUENCE with RESTART"))
        window.machine = machine
        window.used_at = self._store.now
        if window.writing is None:
            wanted = request.progression.values_after(window.position, request.count, request.floor)
            taken = window.take(wanted)
            if taken or not wanted:
                reply = DrawnValues(read_ts, version, window.position.encode(), len(taken))
                self._remember(request.key, request.draw_id, reply)
                return Answer(reply)
            window.writing = Signal()
            self._store.start_task(self._reserve(window, request))
        window.waiting[request.draw_id] = request.count
        return Wait(("window", request.key), _wait_for(window.writing))

    def position(self, key: bytes, version: int) -> Position | None:
        """Return the position inside the window that a version of a counter has reserved, if this node has it."""
        window = self._windows.get(key)
        return window.position if window is not None and version and window.version == version else None

    def stop(self) -> Coro[None]:
        """Return all windows, and reserve no more values than are needed from now on."""
        self._values_ahead = 0
        yield from self._wait_for_writes()
        for key, window in self._windows.items():
            self._start_return(key, window)
        yield from self._wait_for_writes()

    def _wait_for_writes(self) -> Coro[None]:
        signals = [each.writing for each in self._windows.values() if each.writing is not None]
        if signals:
            yield from Gather(tuple(_wait_for(each, STOP_SECONDS) for each in signals))

    def _open(self, machine: RangeStateMachine, request: DrawValues) -> _Window:
        """Replace a counter's window with an empty one at its stored position. Raises Malformed."""
        stored, version = machine.mvcc.get_versioned(encode_key(request.key), TIMESTAMP_MAX)
        window = _Window(machine, self._store.now, request.progression.decode(stored), version)
        if not self._windows:
            self._store.start_task(self._sweep())
        self._windows[request.key] = window
        return window

    def _remember(self, key: bytes, draw_id: bytes, reply: DrawnValues | Refused) -> None:
        self._replies[key, draw_id] = reply
        if len(self._replies) > REPLIES_MAX:
            del self._replies[next(iter(self._replies))]

    def _reserve(self, window: _Window, request: DrawValues) -> Coro[None]:
        """Reserve values for the draws that wait. This runs after the current step has evaluated all of them."""
        count = sum(window.waiting.values()) + (self._values_ahead if request.logs_ahead else 0)
        values = request.progression.values_after(window.position, count, request.floor)
        yield from self._write(request.key, window, Position(window.position.epoch, values[-1], True), values)

    def _start_return(self, key: bytes, window: _Window) -> None:
        if window.values and window.writing is None:
            window.writing = Signal()
            self._store.start_task(self._write(key, window, window.position, range(0)))

    def _write(self, key: bytes, window: _Window, stored: Position, values: range) -> Coro[None]:
        """Move the counter to `stored`. The window has `values` if that has surely succeeded, and otherwise none."""
        assert window.writing is not None, "draws must wait from the moment at which a write is decided"
        window.values = range(0)
        try:
            with suppress(VersionMismatch, Aborted, OutcomeUnknown):  # The waiting draws try again.
                window.version = yield from self._database.put_if(key[1:], stored.encode(), window.version)
                window.values = values
        except ArgosyError as error:
            for draw_id in window.waiting:
                self._remember(key, draw_id, Refused(str(error)))
        window.waiting.clear()
        window.used_at = self._store.now
        window.writing.set()
        window.writing = None

    def _sweep(self) -> Coro[None]:
        """Return and forget the windows that are idle, or whose counters this node no longer serves."""
        while self._windows:
            yield Sleep(SWEEP_SECONDS)
            for key, window in list(self._windows.items()):
                machine = window.machine
                is_served = machine.leader_state is not None and machine.start <= key < machine.end
                if not is_served or self._store.now > window.used_at + IDLE_SECONDS:
                    self._start_return(key, window)
                    if window.writing is None:
                        del self._windows[key]


def _wait_for(signal: Signal, seconds: float | None = None) -> Coro[None]:
    yield from WaitForSignal(signal, seconds)
