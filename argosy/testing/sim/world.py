"""Simulated time, and the processes (nodes and clients) that run in it.

`SimWorld` holds the event queue. `SimProcess` is a node or client that starts and stops, and its `ProcessStepper` has
its clock and decides when it takes a step.
"""

from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count
from math import inf
from operator import call
from random import Random
from typing import Any

from argosy.node.base.containment import contains_errors
from argosy.node.protocol.events import RAFT, Effects, Frame, Hello
from argosy.node.protocol.ports import StorePort
from argosy.testing.sim.network import SimNetwork

CLOCK_RATE_ERROR = 0.0005  # maximum deviation of a clock's rate from 1, for most seeds
CLOCK_RATE_ERROR_LARGE = 0.03  # the same for the other seeds; nodes are configured for it
CLOCK_RATE_ERROR_WILD = 0.4  # more than nodes are configured for, so leases guarantee nothing
WALL_TIME_AT_START = 1_700_000_000.0
LOW_PRIORITY_OFFSET = 1 << 60  # added to a sequence number to run an event after all others at the same time

ScheduledEvent = tuple[float, int, Callable[[Any], None], Any]  # time, sequence number, callback, argument


class SimProcess:
    """A simulated node or client.

    1. `port` is None exactly while the process is down. Events that arrive then are lost.
    2. A scheduled event belongs to the current run of the process, and a crash cancels it. An event scheduled during
       startup belongs to the run that is starting.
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
        """Whether the process is running."""
        return self.port is not None

    @property
    def clock(self) -> float:
        """The time on the process's own clock."""
        return self.stepper.now()

    def hello(self) -> Hello:
        """Return the process's handshake message."""
        raise NotImplementedError

    def execute_effects(self, effects: Effects) -> None:
        """Execute the effects of a step."""
        self._network.execute_effects(self, effects)

    def start(self, port: StorePort) -> None:
        """Start the process."""
        assert self.port is None, f"{self.name} is already running"
        self.start_count += 1
        self.port = port
        self.stepper.start()

    def stop(self, silent: bool = False) -> None:
        """Stop the process. Its connections close or, if `silent`, time out."""
        assert self.port is not None, f"{self.name} is not running"
        self.port = None
        self._stop_count += 1
        self._network.crash(self, silent)

    def schedule(self, seconds: float, action: Callable[[], Any]) -> None:
        """Run `action` after `seconds` of true time, and deliver the event that it returns, if any.

        Nothing happens if the process has stopped in the meantime.
        """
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
    """The simulated time, random source and network of one run.

    1. All events are in one heap, ordered by time and then by sequence number, which makes a run deterministic.
    2. `event_queue` is never empty, because it ends with a sentinel that is never due. Hot paths push to it directly,
       with the next number from `sequence`.
    """

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.contains_errors = False  # whether nodes survive internal errors, as real ones do
        self.rng = Random(seed)
        self.clock_rate_error = Random(f"clocks of {seed}").choice((CLOCK_RATE_ERROR,) * 3 + (CLOCK_RATE_ERROR_LARGE,))
        self.now = 0.0
        self.event_queue: list[ScheduledEvent] = [(inf, 2 * LOW_PRIORITY_OFFSET, call, None)]
        self.sequence = count()
        self.network = SimNetwork(Random(self.rng.random()), self)

    def wall_time(self) -> float:
        """Return the simulated seconds since the Unix epoch, on which all clients agree."""
        return WALL_TIME_AT_START + self.now

    def call_later(self, seconds: float, action: Callable[[], None]) -> None:
        """Run `action` after `seconds`."""
        self.call_at(self.now + seconds, action)

    def call_at(self, when: float, action: Callable[[], None]) -> None:
        """Run `action` at the absolute time `when`."""
        heappush(self.event_queue, (when, next(self.sequence), call, action))

    def call_soon(self, action: Callable[[float], None]) -> None:
        """Call `action` with the current time, after all other events that are due at this time."""
        heappush(self.event_queue, (self.now, LOW_PRIORITY_OFFSET + next(self.sequence), action, self.now))

    def run(self, seconds: float, until: Callable[[], bool] | None = None) -> bool:
        """Advance time by `seconds`, or until `until` returns True. Returns False if it was given and never did."""
        end, event_queue = self.now + seconds, self.event_queue
        assert end < inf, "the duration must be finite"
        setting = contains_errors.set(self.contains_errors)
        try:
            while event_queue[0][0] <= end:
                self.now, _, action, argument = heappop(event_queue)
                action(argument)
                if until is not None and until():
                    return True
        finally:
            contains_errors.reset(setting)
        self.now = end
        return until is None


STEP_SECONDS = 0.0007  # the duration of a step, which determines how many events the next step receives
STARVED_CPU_SHARE = 0.1
ROUNDING_SECONDS = 1e-6
CLOCK_OFFSET_SECONDS = 1000.0  # Clocks start at a random time below this.


class ProcessStepper:
    """The clock of one process, and the scheduling of its steps.

    A step receives all events since the previous one, and steps are at least `STEP_SECONDS` apart. The clock has its
    own offset and rate. Nodes and clients share this class, because CPython is fastest when a call site sees only one
    type, and every step passes through here.

    1. At most one scheduled step is valid for the pending events: the one at `_next_step_at`.
    2. `_timers` holds the scheduled wakeups in descending order, and the last is never later than `_wake_at_world`. An
       earlier one schedules another when it fires. This is cheap, because the requested time usually moves later before
       it is reached.
    """

    def __init__(self, process: "SimProcess") -> None:
        self._process = process
        self._world = world = process.world
        self.steps = 0
        self.busy_seconds = 0.0  # the total duration of all steps
        self._inbox: list[Any] = []
        self.last_events: list[Any] = []  # the events of the last step
        self._step_requested = False
        self._is_stepping = False
        self._clock_offset = world.rng.uniform(0, CLOCK_OFFSET_SECONDS)
        self.clock_rate = 1 + world.rng.uniform(-world.clock_rate_error, world.clock_rate_error)
        self._busy_until = 0.0  # the end of the current step or pause
        self.blocked_until = 0.0  # the end of the last wait for a disk within a step
        # The cost of each Raft message received or sent, to model a process that is short of CPU.
        self.seconds_per_message = 0.0
        self._starved_until = 0.0
        self._next_step_at = inf
        self._timers = [inf]
        self._wake_at_local = inf  # the wakeup that the port requested in its last step, on its own clock
        self._wake_at_world = inf  # the same in true time

    def now(self) -> float:
        """Return the time on the process's clock."""
        return self._clock_offset + self.clock_rate * self._world.now

    def start(self) -> None:
        """Discard all earlier events and wakeups, and request the first step."""
        self._inbox = []
        self._busy_until = self.blocked_until = self._world.now
        self._next_step_at = self._wake_at_local = self._wake_at_world = inf
        self.request_step()

    def pause(self, seconds: float) -> None:
        """Take no steps for `seconds`. Events that arrive meanwhile wait."""
        self._busy_until = max(self._busy_until, self._world.now + seconds)

    def block(self, seconds: float) -> bool:
        """Make the running step take longer. Returns False outside a step, such as in a checker."""
        if self._is_stepping:
            self.blocked_until = self._busy_until = self._busy_until + seconds
        return self._is_stepping

    def starve(self, seconds: float, mean_pause: float, rng: Random) -> None:
        """Run in short slices between random pauses for `seconds`, as on an overloaded host."""
        world = self._world
        until = self._starved_until = world.now + seconds

        def pause_again() -> None:
            if world.now < until == self._starved_until:
                pause = min(rng.expovariate(1 / mean_pause), until - world.now)
                self.pause(pause)
                world.call_later(pause / (1 - STARVED_CPU_SHARE), pause_again)

        pause_again()

    def end_starvation(self) -> None:
        """Begin no further pause."""
        self._starved_until = 0.0

    def set_clock_rate(self, rate: float) -> None:
        """Change the clock's rate, without changing its current time."""
        self._clock_offset += (self.clock_rate - rate) * self._world.now
        self.clock_rate = rate
        if self._process.up:
            self._schedule_wakeup()

    def post(self, event: Any) -> None:
        """Queue an event, and schedule a step for it."""
        self._inbox.append(event)
        if self._next_step_at == inf:
            self._schedule_step()

    def deliver(self, event: Any) -> None:
        """Queue an event as `post` does, but step at once if that step would be the next event anyway.

        This must be the last action of the calling event.
        """
        self._inbox.append(event)
        if self._next_step_at == inf:
            world = self._world
            if self._busy_until <= world.now < world.event_queue[0][0]:
                self._step(world.now)
            else:
                self._schedule_step()

    def request_step(self) -> None:
        """Schedule a step, even if there are no events."""
        self._step_requested = True
        if self._next_step_at == inf:
            self._schedule_step()

    def _schedule_step(self) -> None:
        """Schedule a step for the earliest time at which the process is free."""
        world = self._world
        if self._busy_until <= world.now:
            self._next_step_at = world.now
            world.call_soon(self._on_step_due)
        else:
            self._next_step_at = when = self._busy_until
            heappush(world.event_queue, (when, next(world.sequence), self._on_step_due, when))

    def _schedule_wakeup(self) -> None:
        """Schedule a step for the wakeup that the port requested, ignoring rounding errors.

        This uses the process's own clock, as `_step` does. Otherwise the two could disagree forever about whether the
        wakeup is due.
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
        """Take a scheduled step, unless it was scheduled before a restart."""
        if now == self._next_step_at:
            self._next_step_at = inf
            self._step(now)

    def _on_timer(self, now: float) -> None:
        """Handle the earliest timer."""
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
        self._is_stepping = True
        effects = port.step(clock, events)
        self._is_stepping = False
        if self.seconds_per_message:
            self._busy_until += self.seconds_per_message * _count_raft_messages(events, effects)
        self.busy_seconds += self._busy_until - now
        process.execute_effects(effects)
        self._wake_at_local = port.wake_at
        if (self._wake_at_local != wake_at or self._wake_at_world <= self._busy_until) and process.port is port:
            self._schedule_wakeup()


def _count_raft_messages(events: list[Any], effects: Effects) -> int:
    """Return the number of Raft messages that a step received and sent."""
    received = sum(len(event.payload) for event in events if type(event) is Frame and event.kind == RAFT)
    return received + sum(len(payload) for _, kind, payload in effects.sends if kind == RAFT)
