"""The wall clock and the randomness behind SQL functions such as `now()` and `random()`."""

import os
from collections.abc import Callable
from dataclasses import dataclass

from argosy.node.base.clock import wall_time
from argosy.ranges.routing.router import Router
from argosy.sql.functions.environment import Environment


@dataclass(frozen=True, slots=True)
class Sources:
    """A clock in seconds since the Unix epoch, and a function that returns a given number of random bytes."""

    clock: Callable[[], float]
    random_bytes: Callable[[int], bytes]

    def environment(self, transaction_time: float | None = None) -> Environment:
        """Return the environment of a statement that starts now. By default, its transaction starts with it."""
        now = self.clock()
        return Environment(now if transaction_time is None else transaction_time, now, self.clock, self.random_bytes)


SYSTEM_SOURCES = Sources(wall_time, os.urandom)


def simulated_sources(router: Router) -> Sources:
    """Return sources that follow the router's clock and random numbers, and so repeat with the simulator's seed."""
    return Sources(router.now, lambda count: bytes(int(router.rng() * 256) for _ in range(count)))
