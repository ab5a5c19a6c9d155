"""Counters, from which sequences and row ids draw their values.

A counter is one key. A statement's transaction never reads it, so inserts do not conflict over it. An engine reserves a
*block* of values and hands them out from memory. It gets those of a sequence from the leader of the counter's range
(docs/internals/sql.md#sequences). For row ids, it advances the counter in a transaction.

Blocks start with the values that are needed and grow with use. Light use therefore leaves no gaps. The unused end of a
block can be given back as long as the counter is as its reservation left it.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

from argosy.node.base.coroutine import Coro, Signal, Wait
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.sql.base.errors import SqlError
from argosy.sql.base.values import INTEGER_MAX
from argosy.sql.storage.descriptors import Sequence, Table
from argosy.sql.storage.key_encoding import VERSION_KEY, row_counter_key, sequence_counter_key, sequence_key, table_key
from argosy.txn.client.commit.committer import TxnIdGenerator
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable
from argosy.txn.sequences.model import Position, Progression
lazy from argosy.sql.storage.descriptor_encoding import decode_table
lazy from argosy.sql.storage.draws import Guard, draw, read_position
lazy from argosy.txn.sequences.messages import DRAWN_VALUES_MAX, DrawValues

EXACT_RESERVATIONS = 16  # An engine's first reservations from a counter take no more values than are needed.
SPARE_VALUES_MIN, SPARE_VALUES_MAX = 16, 1_024
GIVE_BACK_SECONDS = 1.0  # Closing a connection must not wait long for a cluster that is down.
BLOCKS_MAX = 4_096  # counters for which an engine keeps a block


@dataclass(frozen=True, slots=True)
class Counter:
    """The definition of a counter. `label` names it in errors, and `settable` means that `setval` can change it.

    A counter that is purged with a table's rows has that table's `owner` name, and `schema_ts`, the snapshot in which
    the caller found it. `cache` is the CACHE of a sequence, and otherwise 0. `sequence` is its stored name.
    """

    key: bytes
    label: str = field(compare=False)
    first: int = 1
    increment: int = 1
    minimum: int = 1
    maximum: int = INTEGER_MAX
    cycle: bool = False
    settable: bool = False
    owner: str = field(default="", compare=False)
    schema_ts: int = field(default=0, compare=False)
    cache: int = 0
    sequence: str = field(default="", compare=False)

    @property
    def progression(self) -> Progression:
        """The options that determine the values."""
        return Progression(self.first, self.increment, self.minimum, self.maximum, self.cycle)

    def decode(self, stored: bytes | None) -> Position:
        """Return the position that the counter's key holds."""
        return self.progression.decode(stored)

    def values_after(self, position: Position, count: int, floor: int | None = None) -> range:
        """Return the next 1 to `count` values, all above `floor`. Raises 2200H if there is none."""
        values = self.progression.values_after(position, count, floor)
        if not values:
            raise self.limit_error()
        return values

    def limit_error(self) -> SqlError:
        """Return the error for a counter that has no further value."""
        limit = self.maximum if self.increment > 0 else self.minimum
        return SqlError("2200H", f"{self.label} has reached its limit of {limit}")


def sequence_counter(sequence: Sequence) -> Counter:
    """Return the counter of a sequence."""
    return Counter(
        sequence_counter_key(sequence.counter_id),
        f"sequence {sequence.name}",
        sequence.start if sequence.restart is None else sequence.restart,
        sequence.increment,
        sequence.minimum,
        sequence.maximum,
        sequence.cycle,
        settable=True,
        cache=sequence.cache,
        sequence=sequence.name,
    )


def row_counter(table: Table, schema_ts: int) -> Counter:
    """Return the counter for the generated keys of a table that has no sequence, as of the snapshot `schema_ts`."""
    return Counter(table.counter_key, f"the key of table {table.name}", owner=table.name, schema_ts=schema_ts)


def _may_create(counter: Counter, transaction: KvTransaction) -> Coro[bool]:
    """Return False if the counter's table may have been purged, so that nothing would ever delete its key.

    That takes a change of the table after the caller's snapshot, which would fail the caller's commit in any case.
    """
    if not counter.schema_ts:
        return True
    if (yield from transaction.get_versioned(VERSION_KEY))[1] <= counter.schema_ts:
        return True
    stored = yield from transaction.get(table_key(counter.owner))
    return stored is not None and row_counter_key(decode_table(stored).storage_id) == counter.key


@dataclass(slots=True)
class _Block:
    """The unused `values` of a reservation, which left the counter at `position`."""

    counter: Counter
    position: Position
    values: range

    def values_with(self, counter: Counter, taken: range | None) -> range:
        """Return the unused values, preceded by the `taken` ones if no other value lies between them."""
        if self.counter == counter and taken and taken[-1] + taken.step == self.values.start:
            return range(taken.start, self.values.stop, taken.step)
        return self.values

    def unreserved(self, position: Position) -> Position:
        """Return the counter's `position` without the unused values, if no other reservation has followed."""
        if not self.values or position != self.position:
            return position
        previous = self.values[0] - self.values.step
        if self.counter.minimum <= previous <= self.counter.maximum:
            return Position(position.epoch, previous, True)
        return Position(position.epoch, self.values[0], False)


@dataclass(slots=True)
class _SharedRead:
    """A read of a counter that is in progress. `position` stays None if it fails."""

    done: Signal = field(default_factory=Signal)
    position: Position | None = None


class Counters:
    """The blocks of one engine, which its sessions share. Other sessions can run whenever a method waits.

    With `honors_cache`, a block has the size that its sequence's CACHE gives. With CACHE 1, every value is then
    reserved when it is asked for, so the values of all engines rise in the order of the calls.

    Concurrent calls share a read or a reservation, but only one that has begun after them (rule H4).
    """

    def __init__(self, database: KvDatabase) -> None:
        self._database = database
        self._draw_ids = TxnIdGenerator(database.router.rng)
        self._blocks: dict[bytes, _Block] = {}
        self._reservations: dict[bytes, int] = {}
        self._in_progress: dict[bytes, Signal] = {}  # Each is set when a reservation from that counter has ended.
        self._reads: dict[bytes, _SharedRead] = {}
        self._past_stored: dict[bytes, None] = {}
        self.honors_cache = False
        self.reserved_ts = 0  # No reservation of this engine has committed above this timestamp.

    @property
    def has_unused(self) -> bool:
        """Whether `give_back` has anything to do."""
        return any(each.values for each in list(self._blocks.values()))

    def has_reserved(self, counter: Counter) -> bool:
        """Return whether this engine has unused values of a counter."""
        block = self._blocks.get(counter.key)
        return block is not None and bool(block.values)

    def asks_leader_first(self, counter: Counter) -> bool:
        """Return whether `take` would begin with a draw of its own, which can give a statement its snapshot."""
        return self._is_uncached(counter) and not self.has_reserved(counter)

    def _is_uncached(self, counter: Counter) -> bool:
        return self.honors_cache and counter.cache == 1

    def is_past_stored(self, key: bytes) -> bool:
        """Return whether `note_past_stored` was called for a counter's key."""
        return key in self._past_stored

    def note_past_stored(self, key: bytes) -> None:
        """Remember that this engine's values from a counter of hidden row ids are above all ids from elsewhere."""
        self._past_stored[key] = None
        if len(self._past_stored) > BLOCKS_MAX:
            del self._past_stored[next(iter(self._past_stored))]

    def take(self, counter: Counter, count: int, floor: int | None = None, guard: Guard | None = None) -> Coro[range]:
        """Return 1 to `count` values that no one else gets. Raises 2200H, Aborted or Unavailable.

        `floor` is the highest key of a table that also gets explicit keys. The values are above it, unless it may come
        from another engine's block. Two engines would otherwise make each other discard their blocks.

        An engine keeps one block for each counter, so concurrent reservations would waste all blocks but one. A session
        therefore waits for the reservation that is in progress.
        """
        if counter.cache and self._is_uncached(counter):
            left = yield from self._take_from_block(counter, count, floor)
            return left or self._keep_rest((yield from self._draw(counter, count, floor, guard)), count)
        called_at = self._database.router.now()
        while (values := (yield from self._take_from_block(counter, count, floor))) is None:
            if not (yield from self._wait_for_reservation(counter, called_at)):
                return (yield from self._lead_reservation(counter, count, floor, guard))
        return values

    def _wait_for_reservation(self, counter: Counter, called_at: float) -> Coro[bool]:
        """Return whether a reservation was in progress, and has ended in time."""
        other = self._in_progress.get(counter.key)
        return other is not None and (yield from self._wait_for_other(other, called_at))

    def _wait_for_other(self, done: Signal, called_at: float) -> Wait:
        """Wait for another call's request, until the timeout has passed since `called_at`.

        A slow request must not make its waiters send their own, because those would conflict and slow it further.
        """
        return Wait(done, max(0.0, called_at + self._database.timeout - self._database.router.now()))

    def _lead_reservation(self, counter: Counter, count: int, floor: int | None, guard: Guard | None) -> Coro[range]:
        own = self._in_progress[counter.key] = Signal()
        try:
            reserve = self._draw if counter.sequence else self._advance
            return self._keep_rest((yield from reserve(counter, count, floor, guard)), count)
        finally:
            own.set()
            if self._in_progress.get(counter.key) is own:
                del self._in_progress[counter.key]

    def _take_from_block(self, counter: Counter, count: int, floor: int | None) -> Coro[range | None]:
        block = None
        while block is not self._blocks.get(counter.key):  # A reservation may replace the block during the read.
            block = self._blocks.get(counter.key)
            if block is None or not block.values or block.counter != counter:
                break
            overtaken = floor is not None and floor >= block.values[-1]
            position = (yield from self._read(counter)) if counter.settable or overtaken else block.position
            if position != block.position and self._is_uncached(counter):  # Another draw has followed (rule SQ6).
                break
            if floor is not None and block.values and (floor <= block.values[-1] or floor > position.value):
                block.values = block.values[max(0, floor + 1 - block.values[0]) :]
            if block.values and position.epoch == block.position.epoch:
                values, block.values = block.values[:count], block.values[count:]
                return values
        return None

    def put_back(self, counter: Counter, values: range) -> None:
        """Return values that were taken and not used, if they still precede those of the block."""
        block = self._blocks.get(counter.key)
        if block is not None:
            block.values = block.values_with(counter, values)

    def position(self, counter: Counter, schema_ts: int = 0, drawn_ahead: range | None = None) -> Coro[Position]:
        """Return the counter's position, not counting this engine's unused values or those of the caller's statement.

        A counter that is missing may have been deleted, so it is read again at `schema_ts`, the caller's snapshot.
        """
        position = yield from self._read(counter)
        if schema_ts and position == counter.decode(None):
            position = counter.decode((yield from read_position(self._database, counter.key, schema_ts)))
        block = self._blocks.get(counter.key)
        if block is None:
            return position
        return _Block(block.counter, block.position, block.values_with(counter, drawn_ahead)).unreserved(position)

    def set(self, counter: Counter, value: int, used: bool, guard: Guard | None = None) -> Coro[None]:
        """Move the counter, and invalidate the blocks of all engines. A rollback does not undo this.

        Draws must not make the move fail, so it depends on the descriptor in place of the counter (rule SQ7).
        """

        def move(transaction: KvTransaction) -> Coro[None]:
            stored, _ = yield from transaction.get_many([counter.key, sequence_key(counter.sequence)])
            transaction.forget_read(counter.key)
            epoch = max(counter.decode(stored).epoch + 1, transaction.start_ts)
            transaction.put(counter.key, Position(epoch, value, used).encode())

        self._detach(counter.key)
        yield from self._run(move, guard)

    def give_back(self) -> Coro[None]:
        """Return all unused values to their counters, so that the next engine continues without a gap."""
        unused = [each for each in map(self._detach, list(self._blocks)) if each is not None and each.values]
        yield from self._restore(unused)

    def _restore(self, unused: list[_Block]) -> Coro[None]:
        def restore(transaction: KvTransaction) -> Coro[None]:
            stored = yield from transaction.get_many([each.counter.key for each in unused])
            for block, value in zip(unused, stored, strict=True):
                if value == block.position.encode():
                    transaction.put(block.counter.key, block.unreserved(block.position).encode())

        database = self._database.with_keyspace(SQL_SPACE)
        database.timeout = GIVE_BACK_SECONDS
        with suppress(Aborted, OutcomeUnknown, Unavailable):  # The values are then skipped.
            yield from database.run(restore)

    def _read(self, counter: Counter) -> Coro[Position]:
        """Return the position from a read that begins after this call, and so sees every earlier `setval`."""
        key = counter.key
        if (earlier := self._reads.get(key)) is not None:
            called_at = self._database.router.now()
            yield from self._wait_for_other(earlier.done, called_at)
            later = self._reads.get(key)
            if later is not None and later is not earlier:
                yield from self._wait_for_other(later.done, called_at)
                if later.position is not None:
                    return later.position
        own = self._reads[key] = _SharedRead()
        try:
            read = read_position(self._database, key) if counter.sequence else self._database.get(key)
            own.position = counter.decode((yield from read))
            return own.position
        finally:
            own.done.set()
            if self._reads.get(key) is own:
                del self._reads[key]

    def _draw(self, counter: Counter, count: int, floor: int | None, guard: Guard | None) -> Coro[_Block]:
        """Get a block from the leader of the counter's range."""
        old = self._detach(counter.key)
        if old is not None and old.values and old.counter != counter:  # The new definition continues without a gap.
            yield from self._restore([old])
        request = DrawValues(
            draw_id=self._draw_ids.next(),
            key=self._database.keyspace.range_key(counter.key),
            progression=counter.progression,
            count=min(count + self._spare_values(counter), DRAWN_VALUES_MAX),
            floor=floor,
            logs_ahead=self._is_uncached(counter),
            max_ts=TIMESTAMP_MAX if guard is None else guard.valid_until(),
        )
        reply = yield from draw(self._database, request, guard)
        if not reply.count:
            raise counter.limit_error()
        self.reserved_ts = max(self.reserved_ts, reply.version)
        position = counter.decode(reply.position)
        end = position.value + counter.increment
        return _Block(counter, position, range(end - reply.count * counter.increment, end, counter.increment))

    def _advance(self, counter: Counter, count: int, floor: int | None, guard: Guard | None) -> Coro[_Block]:
        """Reserve a block in a transaction."""
        key, old, attempts = counter.key, self._detach(counter.key), 0

        def advance(transaction: KvTransaction) -> Coro[_Block | None]:
            nonlocal attempts
            attempts += 1
            if attempts > 1:  # The counter is contended, so come back to it less often.
                self._reservations[key] = max(self._reservations.get(key, 0), EXACT_RESERVATIONS) + 1
            stored = yield from transaction.get(key)
            if stored is None and not (yield from _may_create(counter, transaction)):
                return None
            position = counter.decode(stored)
            position = position if old is None else old.unreserved(position)
            values = counter.values_after(position, count + self._spare_values(counter), floor)
            position = Position(position.epoch, values[-1], True)
            transaction.put(key, position.encode())
            return _Block(counter, position, values)

        block = yield from self._run(advance, guard)
        if block is None:
            raise Aborted("a concurrent transaction changed the schema; retry the transaction")
        self.reserved_ts = self._database.router.latest_ts
        return block

    def _keep_rest(self, block: _Block, count: int) -> range:
        """Return the first 1 to `count` values of a new block, and keep the others."""
        counter = block.counter
        key = counter.key
        self._reservations[key] = self._reservations.get(key, 0) + 1
        values, block.values = block.values[:count], block.values[count:]
        # Of two concurrent reservations, keep the later one, so that each session sees its values in order.
        other = self._blocks.get(key)
        if other is None or (other.position.value - block.position.value) * counter.increment < 0:
            self._blocks[key] = block
        if len(self._blocks) > BLOCKS_MAX:
            oldest = next(iter(self._blocks))
            del self._blocks[oldest]
            self._reservations.pop(oldest, None)
        return values

    def _detach(self, key: bytes) -> _Block | None:
        """Remove a counter's block and return it. No session can draw from it any more."""
        block = self._blocks.pop(key, None)
        if block is None:
            return None
        values, block.values = block.values, range(0)
        return _Block(block.counter, block.position, values)

    def _spare_values(self, counter: Counter) -> int:
        if self.honors_cache and counter.cache:
            return counter.cache - 1
        doublings = self._reservations.get(counter.key, 0) - EXACT_RESERVATIONS
        return 0 if doublings < 0 else min(SPARE_VALUES_MIN << min(doublings, 16), SPARE_VALUES_MAX)

    def _run[T](self, body: Callable[[KvTransaction], Coro[T]], guard: Guard | None) -> Coro[T]:
        """Run a counter's transaction. Its unknown outcome must not be mistaken for that of the statement."""
        is_retry = False

        def attempt(transaction: KvTransaction) -> Coro[T]:
            nonlocal is_retry
            if guard is not None and guard.is_pessimistic:
                transaction.state.terms.abort_at_lock()
            result = yield from body(transaction)
            if guard is not None:
                yield from guard.check(transaction.start_ts)
                if is_retry and guard.is_pessimistic:  # A lock may have refused the previous attempt.
                    yield from guard.pass_lock()
            is_retry = True
            return result

        try:
            return (yield from self._database.run(attempt))
        except OutcomeUnknown as error:
            raise Unavailable(f"a sequence could not be updated, so the statement was not executed: {error}") from error
