"""The order of turns on the gateway's core: fair queueing among users, and then among the connections of each.

The user that has had the least time goes next, with those of its connections that have had the least. A connection that
sends a short statement now and then is therefore ahead of a long statement, and neither can starve the other.
"""

from operator import attrgetter
from typing import Final
from weakref import WeakValueDictionary

from argosy.node.base.coroutine import Coro, Signal, Sleep, Spawn, Wait

SHARED_TURN_SECONDS: Final = 0.001  # the length of a turn while several users are active
SAVED_SECONDS_MAX: Final = 0.02  # An idle user or connection saves up at most this much time.
STEP_SECONDS_MIN: Final = 0.0001  # the least that a step is expected to take
_USED: Final = attrgetter("used")


class UserShare:
    """The seconds that a user has `used`, and its `waiting` connections. `level` is the use of the last one served."""

    def __init__(self) -> None:
        self.used = 0.0
        self.level = 0.0
        self.waiting: dict[ConnectionShare, Signal] = {}


class ConnectionShare:
    """The seconds that a connection has `used`, and those that its next step is expected to take."""

    def __init__(self, user: UserShare) -> None:
        self.user = user
        self.used = 0.0
        self.step_seconds = STEP_SECONDS_MIN


class Turns:
    """The queue of connections that wait for the core.

    Between two turns, the event loop makes one pass without any. New input and replies are handled in that pass, and
    their requests leave, so a user below its share waits for at most one turn in each round trip.
    """

    def __init__(self) -> None:
        self._users = WeakValueDictionary[str, UserShare]()
        self._waiting: dict[UserShare, None] = {}
        self._level = 0.0  # the use of the last user served
        self._is_serving = False
        self._has_lone_pause = False

    def new_connection(self, user: str) -> ConnectionShare:
        """Return the share of a new connection of a user."""
        return ConnectionShare(self._users.setdefault(user, UserShare()))

    def charge(self, share: ConnectionShare, seconds: float) -> None:
        """Account for a step of a connection."""
        user = share.user
        user.used = max(user.used, self._level - SAVED_SECONDS_MAX) + seconds
        share.used = max(share.used, user.level - SAVED_SECONDS_MAX) + seconds
        share.step_seconds = max(seconds, STEP_SECONDS_MIN)

    def is_over_share(self, user: UserShare) -> bool:
        """Return whether a user has had more than a turn beyond the others, so that even its short steps must wait."""
        return user.used > self._level + SHARED_TURN_SECONDS

    def pause(self, share: ConnectionShare, is_shared: bool) -> Coro[None]:
        """Wait for the next turn of a long statement. The only such statement of the only user needs no queue."""
        share.step_seconds = SHARED_TURN_SECONDS
        if is_shared or self._is_serving or self._has_lone_pause:
            yield from self.wait(share)
            return
        self._note_served(share)
        self._has_lone_pause = True
        try:
            yield Sleep(0.0)
        finally:
            self._has_lone_pause = False

    def wait(self, share: ConnectionShare) -> Coro[None]:
        """Wait until it is the turn of a connection."""
        user = share.user
        turn = user.waiting[share] = Signal()
        self._waiting[user] = None
        try:
            if not self._is_serving:
                self._is_serving = True
                yield Spawn(self._serve())
            yield from Wait(turn)
        finally:
            del user.waiting[share]
            if not user.waiting:
                del self._waiting[user]

    def _serve(self) -> Coro[None]:
        yield Sleep(0.0)
        while self._waiting:
            self._grant_turn(min(self._waiting, key=_USED))
            yield Sleep(0.0)  # the pass in which the turn is taken
            yield Sleep(0.0)
        self._is_serving = False

    def _grant_turn(self, user: UserShare) -> None:
        """Wake as many of a user's connections as are expected to fill one turn."""
        shares = sorted(user.waiting, key=_USED)
        self._note_served(shares[0])
        seconds = 0.0
        for share in shares:
            user.waiting[share].set()
            seconds += share.step_seconds
            if seconds >= SHARED_TURN_SECONDS:
                return

    def _note_served(self, share: ConnectionShare) -> None:
        self._level = max(self._level, share.user.used)
        share.user.level = max(share.user.level, share.used)
