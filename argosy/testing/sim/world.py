"""A whole cluster in one process under a virtual clock: one seed, one history.

Owns simulated time, the stations (nodes and clients) and what happens to them: steps, crashes, restarts, pauses.
Does not own when a station is stepped (turns.py), links (network.py), disks (disk.py, rows.py) nor what goes wrong when
(nemesis.py). Read next: argosy/testing/sim/cluster.py.

When a station is stepped: with all that has come since its last step, never more often than every `STEP_SECONDS`.

Owns a station's clock, which has its own start and rate, what waits for its next step, and the plans for that. It is
one class for all kinds of stations, since Python is quick only where a line meets objects of one class, and every step
passes here. Does not own what comes of a step. Read next: argosy/testing/sim/world.py.
"""

from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count
from math import inf
from operator import call
from random import Random
from typing import Any

from argosy.node.protocol.events import RAFT, Effects, Frame, Hello
from argosy.node.protocol.ports import StorePort
from argosy.testing.sim.network import SimNetwork

CLOCK_RATE_ERROR = 0.0005  # clocks run this much too fast or too slow, at most; in some worlds
CLOCK_RATE_ERROR_LARGE = 0.03  # by this much, which nodes are told
CLOCK_RATE_ERROR_WILD = 0.4  # more than nodes are told: leases promise nothing then
LOW_PRIORITY_OFFSET = 1 << 60  # added to a plan's number, it comes after all others of its moment

ScheduledEvent = tuple[float, int, Callable[[Any], None], Any]  # when, its number, what is called, and with what


class SimProcess:
    """A node or a client in a world: something that is stepped.

    1. `port` is None exactly while it is down; what happens then is lost.
    2. What is due belongs to the time until the station stops: a crash takes it along. What is begun on the way to a
       start belongs to that start.
    """

    def __init__(self, world: "SimWorld", name: str, node: int = 0) -> None:
        self.world = world
        self._network = world.network
        self.name = name
        self.node = node
        self.port: StorePort | None = None
        self.start_count = self._stop_count = 0
        self.stepper = stepper = ProcessStepper(self)
        self.post, self.request_step, self.pause, self.set_clock_rate = (
            stepper.post,
            stepper.request_step,
            stepper.pause,
            stepper.set_clock_rate,
        )

    def __str__(self) -> str:
        return self.name

    @property
    def up(self) -> bool:
        """Is it running?"""
        return self.port is not None

    @property
    def clock(self) -> float:
        """What its own clock shows."""
        return self.stepper.now()

    def hello(self) -> Hello:
        """What it says in a handshake."""
        raise NotImplementedError

    def execute_effects(self, effects: Effects) -> None:
        """Do what a step asked for."""
        self._network.execute_effects(self, effects)

    def start(self, port: StorePort) -> None:
        """It runs from now on."""
        assert self.port is None, f"{self.name} runs already"
        self.start_count += 1
        self.port = port
        self.stepper.start()

    def stop(self, silent: bool = False) -> None:
        """It runs no more; its links break, or fall silent first."""
        assert self.port is not None, f"{self.name} does not run"
        self.port = None
        self._stop_count += 1
        self._network.crash(self, silent)

    def schedule(self, seconds: float, action: Callable[[], Any]) -> None:
        """After so many seconds of the world: what `act` returns, if anything, is an event here, unless this start
        has ended."""
        world = self.world
        heappush(
            world.event_queue,
            (world.now + seconds, next(world.sequence), self._on_event_due, (self._stop_count, action)),
        )

    def _on_event_due(self, scheduled: tuple[int, Callable[[], Any]]) -> None:
        stop_count, action = scheduled
        if self._stop_count == stop_count and self.port is not None:
            event = action()
            if event is not None:
                self.stepper.deliver(event)


class SimWorld:
    """Time, chance, the network and everyone in it.

    1. Everything that happens is on one heap, in order of time, then of planning: the same seed, the same history.
    2. `plans` is never empty: its last one never comes. Who plans for every step pushes there by himself, with the next
       of `numbers`.
    """

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.rng = Random(seed)
        self.clock_rate_error = Random(f"clocks of {seed}").choice((CLOCK_RATE_ERROR,) * 3 + (CLOCK_RATE_ERROR_LARGE,))
        self.now = 0.0
        self.event_queue: list[ScheduledEvent] = [(inf, 2 * LOW_PRIORITY_OFFSET, call, None)]
        self.sequence = count()
        self.network = SimNetwork(Random(self.rng.random()), self)

    def call_later(self, seconds: float, action: Callable[[], None]) -> None:
        """Run something after so many seconds."""
        self.call_at(self.now + seconds, action)

    def call_at(self, when: float, action: Callable[[], None]) -> None:
        """Run something when so many seconds have passed since the beginning."""
        heappush(self.event_queue, (when, next(self.sequence), call, action))

    def call_soon(self, action: Callable[[float], None]) -> None:
        """Call something with this very moment, when all else that is planned for it has happened."""
        heappush(self.event_queue, (self.now, LOW_PRIORITY_OFFSET + next(self.sequence), action, self.now))

    def run(self, seconds: float, until: Callable[[], bool] | None = None) -> bool:
        """Let so much time pass, or less if `until` comes true; False if it was wanted and did not."""
        end, event_queue = self.now + seconds, self.event_queue
        assert end < inf, "time passes for a while, not for ever"
        while event_queue[0][0] <= end:
            self.now, _, action, argument = heappop(event_queue)
            action(argument)
            if until is not None and until():
                return True
        self.now = end
        return until is None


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
