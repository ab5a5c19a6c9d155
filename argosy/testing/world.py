"""A whole cluster in one process under a virtual clock: one seed, one history.

Owns simulated time, the stations (nodes and clients) and what happens to them: steps, crashes, restarts, pauses.
Does not own when a station is stepped (turns.py), links (network.py), disks (disk.py, rows.py) nor what goes wrong when
(nemesis.py). Read next: argosy/testing/cluster.py.
"""

from collections import deque
from collections.abc import Callable
from heapq import heappop, heappush
from random import Random
from typing import Any

from argosy.testing.network import Network
from argosy.testing.turns import Turns
from node.ports import Effects, Hello, HostPort

CLOCK_RATE_ERROR = 0.0005  # clocks run this much too fast or too slow, at most; in some worlds
CLOCK_RATE_ERROR_LARGE = 0.03  # by this much, which nodes are told
CLOCK_RATE_ERROR_WILD = 0.4  # more than nodes are told: leases promise nothing then


class Station:
    """A node or a client in a world: something that is stepped.

    1. `port` is None exactly while it is down; what happens then is lost.
    2. What is due belongs to the time until the station stops: a crash takes it along. What is begun on the way to a
       start belongs to that start.
    """

    def __init__(self, world: "World", name: str, node: int = 0) -> None:
        self.world = world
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
        network = self.world.network
        for link, kind, payload in effects.sends:
            network.send(link, kind, payload)
        if effects.dials or effects.hangups:
            for node, address in effects.dials:
                network.dial(self, node, address)
            for link in effects.hangups:
                network.hang_up(link)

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
        self.world.network.crash(self, silent)

    def later(self, seconds: float, act: Callable[[], Any]) -> None:
        """After so many seconds of the world: what `act` returns, if anything, is an event here, unless this start
        has ended."""
        stops = self._stops

        def due() -> None:
            if self.port is not None and self._stops == stops:
                event = act()
                if event is not None:
                    self.post(event)

        self.world.after(seconds, due)


class World:
    """Time, chance, the network and everyone in it.

    1. Everything that happens is on one heap, in order of time, then of planning: the same seed, the same history.
    2. `turns` are due at this very moment, when all else that is planned for it has happened.
    """

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.chance = Random(seed)
        self.rate_error = Random(f"clocks of {seed}").choice((CLOCK_RATE_ERROR,) * 3 + (CLOCK_RATE_ERROR_LARGE,))
        self.now = 0.0
        self.network = Network(Random(self.chance.random()), self)
        self.turns: deque[Callable[[], None]] = deque()
        self._plans: list[tuple[float, int, Callable[[], None]]] = []
        self._planned = 0

    def after(self, seconds: float, act: Callable[[], None]) -> None:
        """Run something after so many seconds."""
        self.at(self.now + seconds, act)

    def at(self, moment: float, act: Callable[[], None]) -> None:
        """Run something when so many seconds have passed since the beginning."""
        self._planned += 1
        heappush(self._plans, (moment, self._planned, act))

    def run(self, seconds: float, until: Callable[[], bool] | None = None) -> bool:
        """Let so much time pass, or less if `until` comes true; False if it was wanted and did not."""
        end = self.now + seconds
        plans, turns = self._plans, self.turns
        while True:
            if turns and (not plans or plans[0][0] > self.now):
                act = turns.popleft()
            elif plans and plans[0][0] <= end:
                self.now, _, act = heappop(plans)
            else:
                break
            act()
            if until is not None and until():
                return True
        self.now = end
        return until is None
