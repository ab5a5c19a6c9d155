"""When a station is stepped: with all that has come since its last step, never more often than every `STEP_SECONDS`.

Owns a station's clock, which has its own start and rate, what waits for its next step, and the plans for that. It is
one class for all kinds of stations, since Python is quick only where a line meets objects of one class, and every step
passes here. Does not own what comes of a step. Read next: argosy/testing/world.py.
"""

from heapq import heappush
from math import inf
from typing import TYPE_CHECKING, Any

from node.ports import RAFT, Effects, Frame

if TYPE_CHECKING:
    from argosy.testing.world import Station

STEP_SECONDS = 0.0007  # what one step costs, and so how much gathers for the next one
ROUNDING_SECONDS = 1e-6
CLOCK_OFFSET_SECONDS = 1000.0  # clocks begin anywhere below this


class Turns:
    """The steps of one station.

    1. At most one turn counts for what has come: the one at `_turn_at`.
    2. Plans for what its port waits for are at `_alarms`, each earlier than the one before it, and the last is never
       later than `_wake`; if it is earlier, there may be another one when it rings, for what a port waits for mostly
       moves away before it comes.
    """

    def __init__(self, station: "Station") -> None:
        self._station = station
        self._world = world = station.world
        self.steps = 0
        self._inbox: list[Any] = []
        self.taken: list[Any] = []  # by the last step
        self._asked = False
        self._offset = world.chance.uniform(0, CLOCK_OFFSET_SECONDS)
        self.rate = 1 + world.chance.uniform(-world.rate_error, world.rate_error)
        self._free_at = 0.0  # busy with a step, or paused, until then
        self.message_seconds = 0.0  # what a Raft message costs it, taken or sent: it may get little of its processor
        self._turn_at = inf
        self._alarms = [inf]
        self._wake_at = inf  # what the port said after its last step, by its own clock
        self._wake = inf  # the same as a moment of the world

    def now(self) -> float:
        """What the station's clock shows."""
        return self._offset + self.rate * self._world.now

    def begin(self) -> None:
        """The station starts: nothing counts that came or was planned before."""
        self._inbox = []
        self._free_at = self._world.now
        self._turn_at = self._wake_at = self._wake = inf
        self.ask()

    def pause(self, seconds: float) -> None:
        """It does nothing for a while; what comes meanwhile waits for it."""
        self._free_at = max(self._free_at, self._world.now + seconds)

    def run_clock(self, rate: float) -> None:
        """From now on its clock runs at this rate; it goes on from where it is."""
        self._offset += (self.rate - rate) * self._world.now
        self.rate = rate
        if self._station.up:
            self._plan_wake()

    def post(self, event: Any) -> None:
        """Something happened; it is stepped with it as soon as it is free, if it runs."""
        self._inbox.append(event)
        if self._turn_at == inf:
            self._plan_turn()

    def arrive(self, event: Any) -> None:
        """`post`, as the last thing that a plan of the world does: the turn needs no plan if it would be the next."""
        self._inbox.append(event)
        if self._turn_at == inf:
            world = self._world
            if self._free_at <= world.now < world.plans[0][0]:
                self._step(world.now)
            else:
                self._plan_turn()

    def ask(self) -> None:
        """Step it as soon as it is free, even if nothing has come."""
        self._asked = True
        if self._turn_at == inf:
            self._plan_turn()

    def _plan_turn(self) -> None:
        """Step it as soon as it is free."""
        world = self._world
        if self._free_at <= world.now:
            self._turn_at = world.now
            world.soon(self._turn)
        else:
            self._turn_at = moment = self._free_at
            heappush(world.plans, (moment, next(world.numbers), self._turn, moment))

    def _plan_wake(self) -> None:
        """Step it when its clock shows what the port waits for; what rounding leaves over counts as nothing.

        That is judged by its own clock, as `_step` does: else one could call it due and the other not, for ever.
        """
        moment = self._world.now
        if self._wake_at - (self._offset + self.rate * moment) >= ROUNDING_SECONDS:
            moment = (self._wake_at - self._offset) / self.rate
        if moment < self._free_at:
            moment = self._free_at
        self._wake = moment
        if moment < self._alarms[-1]:
            self._set_alarm(moment)

    def _set_alarm(self, moment: float) -> None:
        self._alarms.append(moment)
        heappush(self._world.plans, (moment, next(self._world.numbers), self._ring, moment))

    def _turn(self, now: float) -> None:
        """A plan has come; one of a start that has ended is due no more."""
        if now == self._turn_at:
            self._turn_at = inf
            self._step(now)

    def _ring(self, now: float) -> None:
        """The earliest alarm has come."""
        self._alarms.pop()
        if self._wake <= now:
            self._step(now)
        elif self._wake < self._alarms[-1]:
            self._set_alarm(self._wake)

    def _step(self, now: float) -> None:
        station = self._station
        port = station.port
        if port is None:
            return
        if self._free_at > now:
            if self._turn_at == inf:
                self._plan_turn()
            return
        clock, wake_at, events = self._offset + self.rate * now, self._wake_at, self._inbox
        if wake_at - clock < ROUNDING_SECONDS:
            clock = wake_at if wake_at > clock else clock
        elif not (events or self._asked):
            self._plan_wake()
            return
        self._asked, self._inbox, self.taken = False, [], events
        self.steps += 1
        self._free_at = now + STEP_SECONDS
        effects = port.step(clock, events)
        if self.message_seconds:
            self._free_at += self.message_seconds * _messages(events, effects)
        station.carry_out(effects)
        self._wake_at = port.wake_at
        if (self._wake_at != wake_at or self._wake <= self._free_at) and station.port is port:
            self._plan_wake()


def _messages(events: list[Any], effects: Effects) -> int:
    """How many Raft messages a step has taken and sent."""
    taken = sum(len(event.payload) for event in events if type(event) is Frame and event.kind == RAFT)
    return taken + sum(len(payload) for _, kind, payload in effects.sends if kind == RAFT)
