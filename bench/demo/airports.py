"""The demo's data set: airports, with the key `country/code` and a JSON value.

The world's airports come from the optional package `airportsdata`. Without it, the demo uses generated records of about
the same number and size.
"""

import json
import random
from functools import cache
from importlib.util import find_spec
from string import ascii_uppercase
from typing import Any

GENERATED_AIRPORTS = 28_000
GENERATED_COUNTRIES = 230


def is_real() -> bool:
    """Return whether the data set of real airports is installed."""
    return find_spec("airportsdata") is not None


def rows() -> dict[bytes, bytes]:
    """Return about 28,000 unsorted rows."""
    return {
        f"{each['country']}/{each['icao']}".encode(): json.dumps(each, ensure_ascii=False).encode() for each in _load()
    }


def countries() -> list[str]:
    """Return the sorted codes of all countries that have an airport."""
    return sorted({each["country"] for each in _load()})


def _load() -> list[Any]:
    if not is_real():
        return _generate()
    import airportsdata

    return list(airportsdata.load().values())


@cache
def _generate() -> list[dict[str, Any]]:
    rng = random.Random(0)
    codes = rng.sample([first + second for first in ascii_uppercase for second in ascii_uppercase], GENERATED_COUNTRIES)
    return [
        {
            "icao": f"{number:05}",
            "name": f"Generated Airport {number}",
            "city": f"Generated City {number}",
            "country": rng.choice(codes),
            "elevation": rng.randrange(10_000),
            "lat": rng.uniform(-90, 90),
            "lon": rng.uniform(-180, 180),
            "tz": "Etc/UTC",
        }
        for number in range(GENERATED_AIRPORTS)
    ]
