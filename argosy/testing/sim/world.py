"""A whole cluster in one process under a virtual clock: one seed, one history.

Owns simulated time, the stations (nodes and clients) and what happens to them: steps, crashes, restarts, pauses.
Does not own when a station is stepped (turns.py), links (network.py), disks (disk.py, rows.py) nor what goes wrong when
(nemesis.py). Read next: argosy/testing/sim/cluster.py.
"""

from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count
from math import inf
from operator import call
from random import Random
from typing import Any

from argosy.node.protocol.events import Effects, Hello, StorePort
from argosy.testing.sim.network import SimNetwork
from argosy.testing.sim.turns import ProcessStepper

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
