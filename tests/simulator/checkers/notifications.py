"""The checker of LISTEN and NOTIFY: a listener gets exactly the committed notifications, in commit order."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import combinations
from math import inf

from argosy.testing.checkers.history import Violation


@dataclass(slots=True)
class Sending:
    """The commit of one notification. `end` is infinite unless the sender has learned of its success."""

    begin: float
    end: float = inf


@dataclass(slots=True)
class Listening:
    """A LISTEN from `begin` to `end`, and what followed. `is_complete` means that the session stayed to the end."""

    begin: float
    end: float
    received: list[int] = field(default_factory=list)
    is_complete: bool = False

    def missing(self, committed: Mapping[int, Sending]) -> list[int]:
        """Return the notifications that were committed after the LISTEN, and have not arrived."""
        received = set(self.received)
        return [number for number, each in committed.items() if each.begin > self.end and number not in received]


def check_notifications(committed: Mapping[int, Sending], listenings: Sequence[Listening]) -> None:
    """Raise `Violation` unless each listener has received a stretch of one order of the `committed` notifications."""
    for each in listenings:
        _check_listening(committed, each)
    for first, second in combinations([each.received for each in listenings], 2):
        common = set(first) & set(second)
        if [each for each in first if each in common] != [each for each in second if each in common]:
            raise Violation(f"two listeners disagree on the order of notifications: {first} and {second}")


def _check_listening(committed: Mapping[int, Sending], listening: Listening) -> None:
    if len(set(listening.received)) < len(listening.received):
        raise Violation(f"a notification arrived twice: {listening.received}")
    latest_begin = listening.begin
    for number in listening.received:
        if number not in committed:
            raise Violation(f"notification {number} arrived, but it was not committed")
        if committed[number].end < latest_begin:
            raise Violation(f"notification {number} was committed before the LISTEN or before an earlier arrival")
        latest_begin = max(latest_begin, committed[number].begin)
    for number in listening.missing(committed):
        if listening.is_complete or committed[number].end < latest_begin:
            raise Violation(f"a listener has missed notification {number}")
