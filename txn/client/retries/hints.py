"""The keys that a connection has recently found contended, so that its new transactions queue without failing first."""

from typing import Final

HINT_SECONDS: Final = 2.0  # A key counts as contended for this long after the connection's last contended turn.
HINTS_MAX: Final = 64
FUNCTIONS_MAX: Final = 8  # per key


class Hint:
    """A contended key.

    `functions` identifies the transaction functions whose last run wrote this key and no other contended one. Only they
    queue before they read the key, so a function that merely reads it never waits.
    """

    def __init__(self) -> None:
        self.expires_at = 0.0
        self.turn_seconds = 0.0
        self.functions: list[object] = []

    def set_function(self, function: object, writes_key: bool) -> None:
        """Record whether a function wrote the key."""
        if function in self.functions:
            self.functions.remove(function)
        if writes_key:
            self.functions = [function, *self.functions][:FUNCTIONS_MAX]


class ContentionHints:
    """The hints of one connection by range key, in the order of their expiry. Only coroutines may change them."""

    def __init__(self) -> None:
        self.by_key: dict[bytes, Hint] = {}

    def record_turn(self, key: bytes, contended: bool, turn_seconds: float, now: float) -> None:
        """Remember a key if other transactions were in its queue, and otherwise forget it."""
        hint = self.by_key.pop(key, None) or Hint()
        if contended:
            hint.expires_at, hint.turn_seconds = now + HINT_SECONDS, turn_seconds
            self.by_key[key] = hint
        self.expire(now)

    def expire(self, now: float) -> None:
        """Forget the hints that are too old or too many."""
        hints = self.by_key
        while hints and (len(hints) > HINTS_MAX or next(iter(hints.values())).expires_at <= now):
            del hints[next(iter(hints))]
