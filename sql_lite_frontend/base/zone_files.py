"""The files of the host's time zones.

A process reads each file once. An update of the host therefore cannot separate the rules with which the process
computes from the version that it has compared with the record of an index.
"""

import re
import struct
import zoneinfo
from contextlib import suppress
from functools import cache
from importlib import resources
from io import BytesIO
from pathlib import Path

_HEADER = struct.Struct(">4xB15x6L")  # RFC 8536, section 3.1
# `zoneinfo` would import a package for each folder of a name, which no thread may do under a driver's lock.
_NAME = re.compile(r"[\w+-]+(?:/[\w+-]+)*", re.ASCII)
with suppress(ImportError):
    resources.files("tzdata")  # The first call imports too.


@cache
def zone_file(name: str) -> bytes:
    """Return the file that `zoneinfo` finds for a valid name."""
    for folder in zoneinfo.TZPATH:
        if (path := Path(folder, name)).is_file():
            return path.read_bytes()
    return resources.files("tzdata").joinpath(f"zoneinfo/{name}").read_bytes()


@cache
def load_zone(name: str) -> zoneinfo.ZoneInfo:
    """Return a zone. Raises KeyError, ValueError or OSError for an unknown name, or ImportError without `tzdata`."""
    if not _NAME.fullmatch(name):  # It could be the path of another file.
        raise KeyError(name)
    return zoneinfo.ZoneInfo.from_file(BytesIO(zone_file(name)), name)


def read_transitions(name: str) -> tuple[tuple[int, ...], bytes]:
    """Return the Unix times of the transitions that a zone's file lists, and its rule for all later ones."""
    data = zone_file(name)
    version, utc_flags, standard_flags, leaps, times, types, characters = _HEADER.unpack_from(data)
    if not version:
        return struct.unpack_from(f">{times}l", data, _HEADER.size), b""
    second_header = _HEADER.size + utc_flags + standard_flags + 8 * leaps + 5 * times + 6 * types + characters
    *_, times, _, _ = _HEADER.unpack_from(data, second_header)
    return struct.unpack_from(f">{times}q", data, second_header + _HEADER.size), data.splitlines()[-1]
