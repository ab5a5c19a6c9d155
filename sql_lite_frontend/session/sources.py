"""The wall clock and the randomness behind SQL functions such as `now()` and `random()`."""

import os

from argosy.node.base.clock import local_offset, wall_time
from argosy.ranges.routing.router import Router
from argosy.sql.functions.environment import Sources

SYSTEM_SOURCES = Sources(wall_time, os.urandom, local_offset)


def simulated_sources(router: Router) -> Sources:
    """Return sources that follow the router's clock and random numbers, and so repeat with the simulator's seed."""
    return Sources(router.now, lambda count: bytes(int(router.rng() * 256) for _ in range(count)))
