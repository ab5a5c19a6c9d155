"""Random placement rules, which change alongside the faults of a run with zones."""

from collections.abc import Callable, Sequence
from random import Random

from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.rules import PlacementRule, RemovePlacementRule, SetPlacementRule
from argosy.ranges.routing.router import Router
from tests.simulator.injectors.admin import ADMIN_TIMEOUT_SECONDS

RULES_PROBABILITY = 0.5  # of the runs with zones
REMOVAL_PROBABILITY = 0.2
PAUSE_SECONDS = (0.0, 5.0)
REMOVALS = tuple(RemovePlacementRule(b"\xff" + name.encode(), name) for name in ("first", "second", "third"))


def change_rules(
    router: Router, rng: Random, keys: Sequence[bytes], sites: Sequence[Locality], goes_on: Callable[[], bool]
) -> Coro[None]:
    """Set and remove overlapping rules with bounds among `keys`. The nodes cannot meet some of them."""
    while goes_on():
        removal = rng.choice(REMOVALS)
        bounds = sorted(set(rng.choices([MIN_KEY, *keys, MAX_KEY], k=4)))
        rule = PlacementRule(
            subject=removal.subject,
            name=removal.name,
            spans=tuple(zip(bounds[::2], bounds[1::2], strict=False)),
            priority=rng.randrange(3),
            replicas=rng.choice((0, 0, 3, 5)),
            required=tuple(rng.sample(rng.choice(sites).labels(), rng.choice((0, 1, 1)))),
            leader_preferences=tuple(rng.sample(sites, rng.randrange(2))),
        )
        command = removal if rng.random() < REMOVAL_PROBABILITY else SetPlacementRule(rule, is_forced=True)
        yield from router.call_pd(command, ADMIN_TIMEOUT_SECONDS)
        yield Sleep(rng.uniform(*PAUSE_SECONDS))
