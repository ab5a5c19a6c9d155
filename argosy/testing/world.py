"""A whole cluster in one process under a virtual clock: one seed, one history.

Owns simulated time, the stations (nodes and clients) and what happens to them: steps, crashes, restarts, pauses.
Does not own when a station is stepped (turns.py), links (network.py), disks (disk.py, rows.py) nor what goes wrong when
(nemesis.py). Read next: argosy/testing/cluster.py.
"""

from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count
from math import inf
from operator import call
from random import Random
from typing import Any

from argosy.testing.network import Network
from argosy.testing.turns import Turns
from node.ports import Effects, Hello, HostPort

CLOCK_RATE_ERROR = 0.0005  # clocks run this much too fast or too slow, at most; in some worlds
CLOCK_RATE_ERROR_LARGE = 0.03  # by this much, which nodes are told
CLOCK_RATE_ERROR_WILD = 0.4  # more than nodes are told: leases promise nothing then
LAST = 1 << 60  # added to a plan's number, it comes after all others of its moment

Plan = tuple[float, int, Callable[[Any], None], Any]  # when, its number, what is called, and with what


class Station:
    """A node or a client in a world: something that is stepped.

    1. `port` is None exactly while it is down; what happens then is lost.
    2. What is due belongs to the time until the station stops: a crash takes it along. What is begun on the way to a
       start belongs to that start.
    """

    def __init__(self, world: "World", name: str, node: int = 0) -> None:
        self.world = world
        self._network = world.network
        self.name = name
        self.node = node
        self.port: HostPort | None = None
        self.starts = self._stops = 0
        self.turns = turns = Turns(self)
        self.post, self.ask, self.pause, self.run_clock = turns.post, turns.ask, turns.pause, turns.run_clock

    def __str__(self) -> str:
        return self.name

    @property
    def up(self) -> bool:
        """Is it running?"""
        return self.port is not None

    @property
    def clock(self) -> float:
        """What its own clock shows."""
        return self.turns.now()

    def hello(self) -> Hello:
        """What it says in a handshake."""
        raise NotImplementedError

    def carry_out(self, effects: Effects) -> None:
        """Do what a step asked for."""
        self._network.carry_out(self, effects)

    def start(self, port: HostPort) -> None:
        """It runs from now on."""
        assert self.port is None, f"{self.name} runs already"
        self.starts += 1
        self.port = port
        self.turns.begin()

    def stop(self, silent: bool = False) -> None:
        """It runs no more; its links break, or fall silent first."""
        assert self.port is not None, f"{self.name} does not run"
        self.port = None
        self._stops += 1
        self._network.crash(self, silent)

    def later(self, seconds: float, act: Callable[[], Any]) -> None:
        """After so many seconds of the world: what `act` returns, if anything, is an event here, unless this start
        has ended."""
        world = self.world
        heappush(world.plans, (world.now + seconds, next(world.numbers), self._due, (self._stops, act)))

    def _due(self, planned: tuple[int, Callable[[], Any]]) -> None:
        stops, act = planned
        if self._stops == stops and self.port is not None:
            event = act()
            if event is not None:
                self.turns.arrive(event)


class World:
    """Time, chance, the network and everyone in it.

    1. Everything that happens is on one heap, in order of time, then of planning: the same seed, the same history.
    2. `plans` is never empty: its last one never comes. Who plans for every step pushes there by himself, with the next
       of `numbers`.
    """

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.chance = Random(seed)
        self.rate_error = Random(f"clocks of {seed}").choice((CLOCK_RATE_ERROR,) * 3 + (CLOCK_RATE_ERROR_LARGE,))
        self.now = 0.0
        self.plans: list[Plan] = [(inf, 2 * LAST, call, None)]
        self.numbers = count()
        self.network = Network(Random(self.chance.random()), self)

    def after(self, seconds: float, act: Callable[[], None]) -> None:
        """Run something after so many seconds."""
        self.at(self.now + seconds, act)

    def at(self, moment: float, act: Callable[[], None]) -> None:
        """Run something when so many seconds have passed since the beginning."""
        heappush(self.plans, (moment, next(self.numbers), call, act))

    def soon(self, act: Callable[[float], None]) -> None:
        """Call something with this very moment, when all else that is planned for it has happened."""
        heappush(self.plans, (self.now, LAST + next(self.numbers), act, self.now))

    def run(self, seconds: float, until: Callable[[], bool] | None = None) -> bool:
        """Let so much time pass, or less if `until` comes true; False if it was wanted and did not."""
        end, plans = self.now + seconds, self.plans
        assert end < inf, "time passes for a while, not for ever"
        while plans[0][0] <= end:
            self.now, _, act, what = heappop(plans)
            act(what)
            if until is not None and until():
                return True
        self.now = end
        return until is None
