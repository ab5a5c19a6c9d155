"""The size of a TPC-C database, and the random values of its rows and inputs."""

from dataclasses import dataclass
from math import log2
from random import Random

DISTRICTS = 10
ITEMS = 100_000
CUSTOMERS = 3_000  # per district
SYLLABLES = ("BAR", "OUGHT", "ABLE", "PRI", "PRES", "ESE", "ANTI", "CALLY", "ATION", "EING")
# The constants C of NURand. Those for last names must differ by 65 to 119, but not by 96 or 112 (clause 2.1.6.1).
C_NAME_LOAD, C_NAME_RUN, C_CUSTOMER, C_ITEM = 140, 210, 517, 4_099


def nurand(rng: Random, mask: int, low: int, high: int, constant: int) -> int:
    """Return a non-uniform random number from `low` to `high` (clause 2.1.6)."""
    return ((rng.randint(0, mask) | rng.randint(low, high)) + constant) % (high - low + 1) + low


def last_name(number: int) -> str:
    """Return the last name for a number from 0 to 999 (clause 4.3.2.3)."""
    return "".join(SYLLABLES[int(digit)] for digit in f"{number:03}")


def money(cents: int) -> str:
    """Return a non-negative amount as a decimal literal."""
    return f"{cents // 100}.{cents % 100:02}"


@dataclass(frozen=True, slots=True)
class Size:
    """The size of a database. `scale` is the fraction of the specification's items, customers and orders."""

    warehouses: int
    scale: float

    @property
    def items(self) -> int:
        """The number of items, which is also that of each warehouse's stock rows."""
        return round(ITEMS * self.scale)

    @property
    def customers(self) -> int:
        """The number of customers of a district, which is also that of its initial orders."""
        return round(CUSTOMERS * self.scale)

    @property
    def names(self) -> int:
        """The number of different last names. Each district has a customer for every one."""
        return self.customers // 3

    @property
    def delivered(self) -> int:
        """The number of a district's initial orders that are already delivered."""
        return self.customers * 7 // 10

    def pick_item(self, rng: Random) -> int:
        """Return the id of an item."""
        return nurand(rng, self._mask(8191), 1, self.items, C_ITEM)

    def pick_customer(self, rng: Random) -> int:
        """Return the id of a customer."""
        return nurand(rng, self._mask(1023), 1, self.customers, C_CUSTOMER)

    def pick_name(self, rng: Random, constant: int = C_NAME_RUN) -> str:
        """Return a last name."""
        return last_name(nurand(rng, self._mask(255), 0, self.names - 1, constant))

    def _mask(self, full: int) -> int:
        """Scale NURand's mask with its interval. A mask that is much larger would make the choice uniform."""
        return (1 << max(0, round(log2((full + 1) * self.scale)))) - 1
