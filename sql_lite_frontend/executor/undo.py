"""The undo log of a session (docs/internals/locks.md#starting-again).

Whatever a statement changes registers its undo here when it does so. A restart, a savepoint, an exception block, a
failed statement and the end of a transaction all return to a position, and differ only in the effects that they undo.
"""

from collections.abc import Callable, Hashable
from enum import IntEnum, auto
from functools import partial
from typing import Final

from argosy.node.base.codec import FastStruct, field

Action = Callable[[], object]


class Effect(IntEnum):
    """A kind of change."""

    WRITES = (
        auto()
    )  # rows, and all that waits for the commit: checks, notifications and the clauses of temporary tables
    LOCKS = auto()  # the locks of the transaction, on rows and tables or advisory
    MODES = auto()  # the settings and the savepoints of the transaction
    CURSORS = auto()  # the opening of a cursor
    READS = auto()
    NOTICES = auto()
    DRAWN_VALUES = auto()  # the results of `currval`, `lastval` and `last_insert_rowid`
    CALLS = auto()  # the session's own advisory locks, signals and sleeps
    SESSION = auto()  # prepared statements, the closing and moving of cursors, and settings outside transactions


Effects = frozenset[Effect]
# An error keeps these, as in PostgreSQL. The client may have learned something from the reads.
KEPT_AFTER_ERROR: Final = frozenset((Effect.READS, Effect.NOTICES, Effect.DRAWN_VALUES, Effect.CALLS, Effect.SESSION))
ON_RESTART: Final = frozenset(Effect)
ON_ROLLBACK: Final = ON_RESTART - KEPT_AFTER_ERROR
ONLY_LOCKS: Final = frozenset((Effect.LOCKS,))
ON_COMMIT: Final = frozenset((Effect.LOCKS, Effect.MODES))


class Position(FastStruct, eq=False):
    """A state to which the session can return, while it `is_open`.

    `actions` undoes the changes up to the next position. It has only the first change of each thing, so the log does
    not grow with the number of statements. Work that has started here can be repeated while it `is_repeatable`.
    """

    is_savepoint: bool = False
    is_open: bool = True
    is_repeatable: bool = True
    actions: dict[Hashable, tuple[Effect, Action]] = field(default_factory=dict)

    def restore(self, effects: Effects) -> None:
        """Undo the effects that the layers below have logged themselves."""

    def discard(self) -> None:
        """Tell those layers that the position has left the log."""


class UndoLog:
    """The positions of a session, oldest first. The first is the start of the transaction.

    1. A position that is no longer open is ignored, because an interrupted statement may unwind late. `epoch` counts
       the transactions that have ended.
    2. `restart_count` counts the open positions that are no savepoints. Only these can undo KEPT_AFTER_ERROR.
    """

    def __init__(self) -> None:
        self.start = Position(is_savepoint=True)
        self.epoch = 0
        self.restart_count = 0
        self._positions = [self.start]

    @property
    def newest(self) -> Position:
        """The newest position, which is open."""
        return self._positions[-1]

    def recent(self, count: int) -> list[Position]:
        """Return the open ones among the `count` newest positions."""
        return [each for each in self._positions[-count:] if each.is_open]

    def add(self, effect: Effect, thing: Hashable, action: Action) -> None:
        """Register an action that gives `thing` its present state again, however often that changes meanwhile."""
        if self.restart_count or effect not in KEPT_AFTER_ERROR:
            self._positions[-1].actions.setdefault(thing, (effect, action))

    def save(self, effect: Effect, owner: object, name: str) -> None:
        """Register the undo for an attribute that is about to be replaced."""
        self.add(effect, (id(owner), name), partial(setattr, owner, name, getattr(owner, name)))

    def put[K, V](self, effect: Effect, mapping: dict[K, V], key: K, value: V) -> None:
        """Set an entry of a mapping, and register the undo."""
        if (thing := (id(mapping), key)) not in self._positions[-1].actions:
            action = (
                partial(mapping.__setitem__, key, mapping[key]) if key in mapping else partial(mapping.pop, key, None)
            )
            self.add(effect, thing, action)
        mapping[key] = value

    def append[V](self, effect: Effect, items: list[V], item: V) -> None:
        """Append to a list, and register the undo."""
        self.add(effect, id(items), partial(items.__delitem__, slice(len(items), None)))
        items.append(item)

    def note_irreversible(self) -> None:
        """Note a change that has no undo. Only the running statement, which remembers it, can start again."""
        for position in self._positions:
            position.is_repeatable = False

    def open(self, position: Position) -> Position:
        """Add a position for the present state, and return it. The caller must `release` it."""
        self._positions.append(position)
        self.restart_count += not position.is_savepoint
        return position

    def release(self, position: Position) -> None:
        """Give up a position, and keep the changes since. It leaves the log once no open position follows it."""
        self.restart_count -= position.is_open and not position.is_savepoint
        position.is_open = False
        while not self._positions[-1].is_open:
            newest = self._positions.pop()
            newest.discard()
            for thing, (effect, action) in newest.actions.items():
                self.add(effect, thing, action)
            newest.actions.clear()

    def return_to(self, position: Position, effects: Effects) -> None:
        """Undo these effects since a position, which stays open. All later positions end."""
        if not position.is_open:
            return
        while self._positions[-1] is not position:
            self.release(self._positions[-1])
        position.restore(effects)
        for thing, (effect, action) in reversed(list(position.actions.items())):
            if effect in effects:
                del position.actions[thing]
                action()

    def end_transaction(self, effects: Effects) -> None:
        """Undo these effects of the whole transaction, and make the others permanent."""
        self.return_to(self.start, effects)
        self.start.actions.clear()
        self.epoch += 1
        assert not self.restart_count, "no position outlasts its transaction"
