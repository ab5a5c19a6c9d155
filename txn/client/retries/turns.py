"""The client's side of the queues on contended keys: which keys to queue on, and when (rules Q1, Q5 and Q6).

No failure here reaches the application. An attempt that cannot get its turn runs without it.
"""

from collections.abc import Collection
from functools import partial
from typing import Final

from argosy.node.base.coroutine import Coro, Gather, Send
from argosy.node.base.errors import RequestRejected
from argosy.ranges.base.keys import LOCK_MARKS, SPACE_NAMES, is_valid_key
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS, Router
from argosy.txn.client.attempt.state import TxnState
from argosy.txn.client.retries.hints import ContentionHints
from argosy.txn.client.spill.spans import coalesce_spans
from argosy.txn.contention.messages import (
    POLL_SECONDS,
    TURN_SECONDS_MAX,
    TURN_SECONDS_MIN,
    AwaitTurn,
    EndTurn,
    TurnResponse,
)
from argosy.txn.protocol.replies import ReadResponse

TURN_KEYS_MAX: Final = 8  # per transaction
TURN_MARGIN: Final = 3  # A turn lasts this many times as long as the previous attempt took.
POLL_TIMEOUT_SECONDS: Final = POLL_SECONDS + RPC_TIMEOUT_SECONDS
FIND_QUEUE_SECONDS: Final = 2.0  # If no leader answers for this long, the attempt runs without its turn.
END_TURN_SECONDS: Final = TURN_SECONDS_MIN


class Turns:
    """The turns of the attempts of one transaction.

    1. An attempt takes the turns on `_keys` just before it gets its snapshot, in ascending order. Unless a turn has
       expired, it never waits for a key while it has the turn on a higher one, so the waits cannot form a cycle.
    2. `_joined` holds the keys in whose queues the transaction may be, as the holder or as a waiter.
    3. `function` identifies the transaction's code for `Hint.functions`, or is None.
    """

    def __init__(self, router: Router, hints: ContentionHints, function: object) -> None:
        self.deadline = 0.0  # for waiting; 0 stands for the attempt's timeout
        self._router, self._hints, self._function = router, hints, function
        self._waiter_id = b""
        self._priority = 0
        self._keys: list[bytes] = []
        self._joined: list[bytes] = []
        self._seconds = TURN_SECONDS_MIN
        self._started_at = 0.0  # when the attempt got its turns
        self._ready_at = 0.0  # when the attempt began its commit, or 0
        self._protect = False
        self._has_all_turns = True

    @property
    def is_queued(self) -> bool:
        """Whether the transaction may be in a queue, which it should leave before it ends."""
        return bool(self._joined)

    def attach(self, state: TxnState) -> None:
        """Make a new attempt take its turns before its first read."""
        state.call_before_snapshot(partial(self._take_all, state))

    # -- Choosing keys -----------------------------------------------------------------------------------------------

    def note_conflict(self, state: TxnState, key: bytes, failures: int) -> bool:
        """Choose the turns for the retry after a conflict on `key`. Returns whether they can replace the backoff."""
        queue_key = _queue_key(state, key, failures)
        if queue_key is None:
            return False
        self._protect = self._protect or queue_key in self._joined
        # A wait for a lock on another node does not end the protection, so that of a transaction with locks is brief.
        seconds_max = TURN_SECONDS_MIN if self._protect and state.terms.is_fresh else TURN_SECONDS_MAX
        if self._outlasts(seconds_max):
            self._keys, self._protect = [], False
            return False
        if self._protect and queue_key[1:] != key:  # A turn on the start of a span keeps no writer of its keys out.
            self._keys.insert(0, queue_key[:1] + key)
        kept = [each for each in self._keys if each in state.writes or _has_read(state, each, self._protect)]
        # A second failure suggests several contended keys, which would otherwise each take a failure to find.
        is_small = not state.writes.is_large and len(state.writes.recent) <= TURN_KEYS_MAX
        updated = (
            [each for each in state.writes.recent if each in state.reads.keys] if failures > 1 and is_small else []
        )
        self._set_keys([queue_key, *kept, *self._hinted_keys(state), *updated])
        self._seconds = min(self._seconds, seconds_max)
        return self._has_all_turns

    def note_ready(self) -> None:
        """Note that the attempt begins its commit, whose waits say nothing about the length of the next attempt."""
        self._ready_at = self._router.now()

    def _outlasts(self, seconds: float) -> bool:
        """Return whether the last attempt would have outlasted a turn of this length, which would only delay others."""
        return self._started_at > 0 and (self._ready_at or self._router.now()) - self._started_at > seconds

    def should_defer(self, state: TxnState) -> bool:
        """Return whether the attempt would overtake others on a contended key, and if so choose the retry's turns."""
        missing = [key for key in self._hinted_keys(state) if key not in self._keys]
        if not missing or len(self._keys) >= TURN_KEYS_MAX or not self._has_all_turns:
            return False
        if self._outlasts(TURN_SECONDS_MAX):
            return False
        self._set_keys([*self._keys, *missing])
        if state.before_snapshot is None:
            return True
        if not state.priority:  # The attempt has only added, so its commit takes the turns before its snapshot.
            state.assign_priority()
        return False

    def _hinted_keys(self, state: TxnState) -> list[bytes]:
        """Return the contended keys that the attempt has written and may have read, or adds to with an intent."""
        self._hints.expire(self._router.now())
        writes, reads = state.writes, state.reads
        adds = writes.adds if writes.adds and not self._is_in_one_range(writes.recent) else ()
        return [
            key for key in self._hints.by_key if key in adds or (key in writes and (key in reads.keys or reads.spans))
        ]

    def _is_in_one_range(self, keys: Collection[bytes]) -> bool:
        descriptor = self._router.range_cache.find(min(keys, default=b""))
        return descriptor is not None and max(keys, default=b"") < descriptor.end

    def _set_keys(self, keys: list[bytes]) -> None:
        keys = [each for each in keys if not each.startswith(LOCK_MARKS)]  # Their locks already order their writers.
        self._keys = sorted(list(dict.fromkeys(keys))[:TURN_KEYS_MAX])
        self._fit_turn_to_attempt()

    def _fit_turn_to_attempt(self) -> None:
        if self._started_at:
            seconds = TURN_MARGIN * (self._router.now() - self._started_at)
            self._seconds = min(max(seconds, TURN_SECONDS_MIN), TURN_SECONDS_MAX)

    # -- Taking turns ------------------------------------------------------------------------------------------------

    def _take_all(self, state: TxnState, first_read: bytes | None) -> Coro[ReadResponse | None]:
        """Take the attempt's turns. Returns the value of `first_read` if it came with the last of them."""
        router = self._router
        response: TurnResponse | None = None
        if not self._keys and not state.priority and first_read is not None:
            self._follow_hint(state, first_read)
        if self._joined and (len(self._keys) > 1 or self._joined != self._keys):
            yield from self.leave_queues()
        self._priority, self._ready_at = state.priority, 0.0
        deadline, position, waited = self.deadline or router.now() + state.timeout, 0, False
        while position < len(self._keys) and router.now() < deadline:
            response = yield from self._poll(position, first_read, waited)
            if response is None:
                break
            # A long wait starts again from the first key, which renews the turns that the attempt already has.
            position, waited = position + 1 if response.granted else 0, waited or not response.granted
        self._has_all_turns, self._started_at = position == len(self._keys), router.now()
        return response.read if response is not None and self._has_all_turns else None

    def _follow_hint(self, state: TxnState, key: bytes) -> None:
        """Let a first attempt queue on the key that it is about to read, if its function is known to write it."""
        self._hints.expire(self._router.now())
        hint = self._hints.by_key.get(key)
        if hint is not None and self._function in hint.functions:
            self._keys, self._seconds = [key], hint.turn_seconds
            state.assign_priority()  # The attempt has no `start_ts` yet.

    def _poll(self, position: int, first_read: bytes | None, waited: bool) -> Coro[TurnResponse | None]:
        """Ask once for the turn on one of the keys. Returns None if its queue is full or unreachable."""
        router, key, later_keys = self._router, self._keys[position], len(self._keys) - position - 1
        self._waiter_id = self._waiter_id or b"".join([int(router.rng() * (1 << 32)).to_bytes(4) for _ in range(4)])
        seconds = min(self._seconds + POLL_SECONDS * later_keys, TURN_SECONDS_MAX)
        read = key == first_read and not later_keys
        message = AwaitTurn(key, self._priority, self._waiter_id, seconds, self._protect, read)
        if key not in self._joined:
            self._joined.append(key)
        try:
            result = yield from router.call(key, message, FIND_QUEUE_SECONDS, rpc_timeout=POLL_TIMEOUT_SECONDS)
        except RequestRejected:  # A turn can need write access or a cluster version that the transaction does not.
            return None
        if type(result.reply) is not TurnResponse:
            return None
        response: TurnResponse = result.reply
        if response.granted:
            self._hints.record_turn(key, waited or response.contended, self._seconds, router.now())
        return response

    # -- Ending turns ------------------------------------------------------------------------------------------------

    def note_commit(self, state: TxnState) -> None:
        """Update the hints after a commit. The turns on the keys that it wrote have ended by themselves (rule Q3)."""
        self._joined = [key for key in self._joined if key not in state.writes]
        self._fit_turn_to_attempt()
        for key in self._keys:
            hint = self._hints.by_key.get(key)
            if hint is not None and self._function is not None:
                hint.turn_seconds = self._seconds
                hint.set_function(self._function, key in state.writes and len(self._keys) == 1)

    def leave_queues(self) -> Coro[None]:
        """End all turns and waits, with one attempt each. A turn that this misses expires."""
        range_cache, sends = self._router.range_cache, []
        keys, self._joined = self._joined, []
        for key in keys:
            descriptor = range_cache.find(key)
            if descriptor is not None:
                node, message = range_cache.leader(descriptor), EndTurn(key, self._priority, self._waiter_id)
                sends.append(Send(node, descriptor.group_id, descriptor.range_version, message, END_TURN_SECONDS))
        yield Gather(tuple(sends))


def _has_read(state: TxnState, key: bytes, or_scanned: bool) -> bool:
    return key in state.reads.keys or (or_scanned and any(start <= key < end for start, end in state.reads.spans))


def _queue_key(state: TxnState, key: bytes, failures: int) -> bytes | None:
    """Return the range key on which to queue after a conflict on `key`, which has no keyspace prefix, or None.

    Transactions that only read a key do not conflict with each other, so they queue only after a second failure. Those
    that scan a span conflict on ever new keys, so they queue on its start.
    """
    candidates = [bytes((space,)) + key for space in SPACE_NAMES]
    for each in candidates:
        if each in state.writes:
            return each
    if failures < 2:
        return None
    for each in candidates:
        if each in state.reads.keys:
            return each
        for start, end in coalesce_spans(state.reads.spans):
            if start <= each < end and is_valid_key(start):
                return start
    return None
