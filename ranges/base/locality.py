"""The location of a node or client: its region, zone, rack and host."""

from collections.abc import Iterable
from typing import NamedTuple

LABEL_CHARACTERS_MAX = 256


class Locality(NamedTuple):
    """The values of the labels that name failure domains, widest first. A missing label is empty.

    A name is meant within the wider domains, so rack 1 of one zone is not rack 1 of another.
    """

    region: str = ""
    zone: str = ""
    rack: str = ""
    host: str = ""

    def __str__(self) -> str:
        return ",".join(f"{name}={value}" for name, value in self.labels())

    def labels(self) -> tuple[tuple[str, str], ...]:
        """Return the (name, value) pairs of the labels that are set."""
        return tuple((name, value) for name, value in zip(LEVELS, self, strict=True) if value)

    def closeness(self, other: "Locality") -> int:
        """Return how many of the labels that are set here `other` has too, up to the first one that differs."""
        count = 0
        for own, theirs in zip(self, other, strict=True):
            if own:
                if own != theirs:
                    break
                count += 1
        return count

    def contains(self, other: "Locality") -> bool:
        """Return whether `other` has every label that is set here."""
        return self.closeness(other) == len(self.labels())


LEVELS = Locality._fields
NO_LOCALITY = Locality()


def locality_of(labels: Iterable[tuple[str, str]]) -> Locality:
    """Return the locality that a node's labels give. Other labels are ignored."""
    return Locality(**{name: value for name, value in labels if name in LEVELS})


def parse_locality(text: str) -> Locality:
    """Parse a text such as `region=east,zone=a`. Raises ValueError."""
    labels: dict[str, str] = {}
    for part in text.split(","):
        name, _, value = map(str.strip, part.partition("="))
        if (
            name not in LEVELS
            or name in labels
            or not 0 < len(value) <= LABEL_CHARACTERS_MAX
            or not value.isprintable()
        ):
            raise ValueError(
                f"{text[:LABEL_CHARACTERS_MAX]!r} is not a locality; write it like region=east,zone=a, with at most "
                f"one each of {', '.join(LEVELS)}, and values of up to {LABEL_CHARACTERS_MAX} printable characters"
            )
        labels[name] = value
    return Locality(**labels)
