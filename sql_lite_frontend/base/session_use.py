"""The settings and sequences that a part of a statement reads and changes (rule S5).

Two parts may each process a whole batch of rows in turn only if neither changes what the other uses.
"""

from collections.abc import Iterable
from typing import Final, NamedTuple

from argosy.sql.base.rows import Value
from argosy.sql.base.system.qualified import bare_name

SETTING: Final = "setting"
SEQUENCE: Final = "sequence"
NOTIFICATION: Final = "notification"
ANY_NAME: Final = ""

# These functions and this view show the position of a sequence, which no snapshot covers.
POSITION_READS: Final = frozenset(("pg_sequence_last_value", "pg_get_sequence_data", "pg_sequences"))
SEQUENCE_READS: Final = POSITION_READS | {"currval", "lastval"}

_READERS: Final = {"current_setting": SETTING, **dict.fromkeys(SEQUENCE_READS, SEQUENCE)}
_WRITERS: Final = {
    "set_config": SETTING,
    "set_limit": SETTING,
    "nextval": SEQUENCE,
    "setval": SEQUENCE,
    "pg_notify": NOTIFICATION,
}


class Item(NamedTuple):
    """A setting, a sequence, or the list of notifications. Different ones may share a `name`."""

    kind: str
    name: str = ANY_NAME


class SessionUse(NamedTuple):
    """The items that something reads or changes, and those of them that it changes."""

    used: frozenset[Item] = frozenset()
    changed: frozenset[Item] = frozenset()

    def conflicts_with(self, other: "SessionUse") -> bool:
        """Return whether the order of the two can make a difference."""
        return _overlap(self.changed, other.used) or _overlap(other.changed, self.used)


_ALL_ITEMS: Final = frozenset(map(Item, (SETTING, SEQUENCE, NOTIFICATION)))
NO_USE: Final = SessionUse()
READS_SETTINGS: Final = SessionUse(used=frozenset([Item(SETTING)]))
UNKNOWN_USE: Final = SessionUse(used=_ALL_ITEMS, changed=_ALL_ITEMS)


def use_of_call(function: str, first_argument: Value) -> SessionUse:
    """Return the use of a call of a built-in function. `first_argument` is None unless it is a constant."""
    kind = _READERS.get(function) or _WRITERS.get(function)
    if kind is None:
        return NO_USE
    name = ANY_NAME
    if isinstance(first_argument, str) and kind != NOTIFICATION:
        name = first_argument.rpartition(".")[2].replace('"', "").strip().lower()  # All spellings must agree.
    items = frozenset([Item(kind, name)])
    return SessionUse(used=items, changed=items if function in _WRITERS else frozenset())


def use_of_draw(sequence: str) -> SessionUse:
    """Return the use of a serial column, given the stored name of its sequence."""
    return use_of_call("nextval", bare_name(sequence))


def combined(uses: Iterable[SessionUse]) -> SessionUse:
    """Return the use of a part that has all these uses."""
    used: set[Item] = set()
    changed: set[Item] = set()
    for each in uses:
        used |= each.used
        changed |= each.changed
    return SessionUse(frozenset(used), frozenset(changed))


def have_conflict(uses: Iterable[SessionUse]) -> bool:
    """Return whether any two of the uses conflict."""
    earlier = NO_USE
    for each in uses:
        if each.used:
            if each.conflicts_with(earlier):
                return True
            earlier = combined((earlier, each))
    return False


def _overlap(first: frozenset[Item], second: frozenset[Item]) -> bool:
    return (
        not first.isdisjoint(second)
        or any(Item(each.kind) in second for each in first)
        or any(Item(each.kind) in first for each in second)
    )
