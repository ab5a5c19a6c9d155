"""The layout of a simulated cluster over regions and zones, and the delays between those."""

from dataclasses import dataclass
from random import Random

from argosy.ranges.base.locality import Locality

# The sites of the first nodes, as region/zone. Most layouts are uneven, because those have the harder cases.
LAYOUTS = (
    "east/a east/a east/b east/b east/c east/c",
    "east/a east/a east/b east/c",
    "east/a east/a east/a east/b east/c",
    "east/a east/a east/b east/b",
    "east/a east/b east/c east/d east/e",
    "east/a east/b west/a south/a",
    "east/a east/a east/b west/a west/b",
)
PREFERENCE_PROBABILITY = 0.6


@dataclass(frozen=True, slots=True)
class ZoneLayout:
    """The localities that processes get in turn, the leader preferences, and the one-way delays in seconds."""

    sites: tuple[Locality, ...]
    leader_preferences: tuple[Locality, ...] = ()
    zone_seconds: float = 0.001
    region_seconds: float = 0.03

    def site(self, number: int) -> Locality:
        """Return the locality of the node or client with this number, counted from 1."""
        return self.sites[(number - 1) % len(self.sites)]

    def delay(self, one: Locality, other: Locality) -> float:
        """Return the time that the distance between two localities adds to each frame."""
        if one.region != other.region:
            return self.region_seconds
        return self.zone_seconds if one.zone != other.zone else 0.0


def parse_sites(text: str) -> tuple[Locality, ...]:
    """Return the localities of a text such as `east/a east/b`."""
    return tuple(Locality(*each.split("/")) for each in text.split())


def random_layout(seed: int) -> ZoneLayout:
    """Return the layout of a seed. Some prefer one zone for leaders, and then its region."""
    rng = Random(f"zones of {seed}")
    sites = parse_sites(rng.choice(LAYOUTS))
    zone = rng.choice(sites)
    return ZoneLayout(sites, (zone, Locality(zone.region)) if rng.random() < PREFERENCE_PROBABILITY else ())
