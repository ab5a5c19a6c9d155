"""The demo's data set: the world's airports, with the key `country/code` and a JSON value."""

import json

import airportsdata


def rows() -> dict[bytes, bytes]:
    """Return about 28,000 unsorted rows."""
    return {
        f"{each['country']}/{each['icao']}".encode(): json.dumps(each, ensure_ascii=False).encode()
        for each in airportsdata.load().values()
    }


def countries() -> list[str]:
    """Return the sorted codes of all countries that have an airport."""
    return sorted({each["country"] for each in airportsdata.load().values()})
