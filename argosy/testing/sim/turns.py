"""When a station is stepped: with all that has come since its last step, never more often than every `STEP_SECONDS`.

Owns a station's clock, which has its own start and rate, what waits for its next step, and the plans for that. It is
one class for all kinds of stations, since Python is quick only where a line meets objects of one class, and every step
passes here. Does not own what comes of a step. Read next: argosy/testing/sim/world.py.
"""

from heapq import heappush
from math import inf
from typing import TYPE_CHECKING, Any

from argosy.node.protocol.events import RAFT, Effects, Frame

if TYPE_CHECKING:
    from argosy.testing.sim.world import SimProcess

STEP_SECONDS = 0.0007  # what one step costs, and so how much gathers for the next one
ROUNDING_SECONDS = 1e-6
CLOCK_OFFSET_SECONDS = 1000.0  # clocks begin anywhere below this


class ProcessStepper:
    """The steps of one station.

    1. At most one turn counts for what has come: the one at `_turn_at`.
    2. Plans for what its port waits for are at `_alarms`, each earlier than the one before it, and the last is never
       later than `_wake`; if it is earlier, there may be another one when it rings, for what a port waits for mostly
       moves away before it comes.
    """

    def __init__(self, process: "SimProcess") -> None:
        self._process = process
        self._world = world = process.world
        self.steps = 0
        self._inbox: list[Any] = []
        self.last_events: list[Any] = []  # by the last step
        self._step_requested = False
        self._clock_offset = world.rng.uniform(0, CLOCK_OFFSET_SECONDS)
        self.clock_rate = 1 + world.rng.uniform(-world.clock_rate_error, world.clock_rate_error)
        self._busy_until = 0.0  # busy with a step, or paused, until then
        # what a Raft message costs it, taken or sent: it may get little of its processor
        self.seconds_per_message = 0.0
        self._next_step_at = inf
        self._timers = [inf]
        self._wake_at_local = inf  # what the port said after its last step, by its own clock
        self._wake_at_world = inf  # the same as a moment of the world

    def now(self) -> float:
        """What the station's clock shows."""
        return self._clock_offset + self.clock_rate * self._world.now

    def start(self) -> None:
        """The station starts: nothing counts that came or was planned before."""
        self._inbox = []
        self._busy_until = self._world.now
        self._next_step_at = self._wake_at_local = self._wake_at_world = inf
        self.request_step()

    def pause(self, seconds: float) -> None:
        """It does nothing for a while; what comes meanwhile waits for it."""
        self._busy_until = max(self._busy_until, self._world.now + seconds)

    def set_clock_rate(self, rate: float) -> None:
        """From now on its clock runs at this rate; it goes on from where it is."""
        self._clock_offset += (self.clock_rate - rate) * self._world.now
        self.clock_rate = rate
        if self._process.up:
            self._schedule_wakeup()

    def post(self, event: Any) -> None:
        """Something happened; it is stepped with it as soon as it is free, if it runs."""
        self._inbox.append(event)
        if self._next_step_at == inf:
            self._schedule_step()

    def deliver(self, event: Any) -> None:
        """`post`, as the last thing that a plan of the world does: the turn needs no plan if it would be the next."""
        self._inbox.append(event)
        if self._next_step_at == inf:
            world = self._world
            if self._busy_until <= world.now < world.event_queue[0][0]:
                self._step(world.now)
            else:
                self._schedule_step()

    def request_step(self) -> None:
        """Step it as soon as it is free, even if nothing has come."""
        self._step_requested = True
        if self._next_step_at == inf:
            self._schedule_step()

    def _schedule_step(self) -> None:
        """Step it as soon as it is free."""
        world = self._world
        if self._busy_until <= world.now:
            self._next_step_at = world.now
            world.call_soon(self._on_step_due)
        else:
            self._next_step_at = when = self._busy_until
            heappush(world.event_queue, (when, next(world.sequence), self._on_step_due, when))

    def _schedule_wakeup(self) -> None:
        """Step it when its clock shows what the port waits for; what rounding leaves over counts as nothing.

        That is judged by its own clock, as `_step` does: else one could call it due and the other not, for ever.
        """
        when = self._world.now
        if self._wake_at_local - (self._clock_offset + self.clock_rate * when) >= ROUNDING_SECONDS:
            when = (self._wake_at_local - self._clock_offset) / self.clock_rate
        if when < self._busy_until:
            when = self._busy_until
        self._wake_at_world = when
        if when < self._timers[-1]:
            self._set_timer(when)

    def _set_timer(self, when: float) -> None:
        self._timers.append(when)
        heappush(self._world.event_queue, (when, next(self._world.sequence), self._on_timer, when))

    def _on_step_due(self, now: float) -> None:
        """A plan has come; one of a start that has ended is due no more."""
        if now == self._next_step_at:
            self._next_step_at = inf
            self._step(now)

    def _on_timer(self, now: float) -> None:
        """The earliest alarm has come."""
        self._timers.pop()
        if self._wake_at_world <= now:
            self._step(now)
        elif self._wake_at_world < self._timers[-1]:
            self._set_timer(self._wake_at_world)

    def _step(self, now: float) -> None:
        process = self._process
        port = process.port
        if port is None:
            return
        if self._busy_until > now:
            if self._next_step_at == inf:
                self._schedule_step()
            return
        clock, wake_at, events = self._clock_offset + self.clock_rate * now, self._wake_at_local, self._inbox
        if wake_at - clock < ROUNDING_SECONDS:
            clock = wake_at if wake_at > clock else clock
        elif not (events or self._step_requested):
            self._schedule_wakeup()
            return
        self._step_requested, self._inbox, self.last_events = False, [], events
        self.steps += 1
        self._busy_until = now + STEP_SECONDS
        effects = port.step(clock, events)
        if self.seconds_per_message:
            self._busy_until += self.seconds_per_message * _count_raft_messages(events, effects)
        process.execute_effects(effects)
        self._wake_at_local = port.wake_at
        if (self._wake_at_local != wake_at or self._wake_at_world <= self._busy_until) and process.port is port:
            self._schedule_wakeup()


def _count_raft_messages(events: list[Any], effects: Effects) -> int:
    """How many Raft messages a step has taken and sent."""
    received = sum(len(event.payload) for event in events if type(event) is Frame and event.kind == RAFT)
    return received + sum(len(payload) for _, kind, payload in effects.sends if kind == RAFT)
