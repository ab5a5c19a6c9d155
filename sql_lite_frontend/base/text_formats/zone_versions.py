"""The versions of the host's time zone data, which an index on local times records."""

from bisect import bisect_left
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, timedelta, timezone, tzinfo
from functools import cache, lru_cache
from hashlib import sha256
from itertools import pairwise
from pathlib import Path
from zlib import crc32
from zoneinfo import TZPATH, available_timezones

lazy import tzdata

from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import paced
from argosy.sql.base.text_formats.dates import find_zone
from argosy.sql.base.text_formats.zones import STANDARD_TIMES
from argosy.sql.base.values import EPOCH, EPOCH_UTC
from argosy.sql.base.zone_files import read_transitions, zone_file

SAMPLED_DAYS = range(-70 * 365, 70 * 365)  # from 1900 to 2039
_DAY = int(timedelta(days=1).total_seconds())
_VALID_TIMES = range(-719_160 * _DAY, 2_932_895 * _DAY)  # the years 1 to 9999


@lru_cache(256)
def zone_version(name: str) -> str:
    """Return a digest of all rules of a zone, or "" for a fixed offset. Updates of other zones leave it alone.

    Some files list the transitions up to 2037, and others leave them to their final rule. Both have the same digest.
    """
    try:
        zone = find_zone(name)
    except SqlError:
        return ""
    if isinstance(zone, timezone):
        return ""
    listed, final_rule = read_transitions(STANDARD_TIMES.get(name.upper(), str(zone)))
    times = {_VALID_TIMES.start, *(day * _DAY for day in SAMPLED_DAYS[::7])}
    times.update(each + step for each in listed if each in _VALID_TIMES for step in (-1, 0, 1))
    return _digest(repr(list(_offset_changes(zone, sorted(times)))).encode() + final_rule)


def _offset_changes(zone: tzinfo, times: list[int]) -> Iterator[tuple[int, int]]:
    """Yield each offset with its first second. At most one change lies between two of the times."""

    def offset_at(time: int) -> int:
        instant = EPOCH_UTC + timedelta(seconds=time)
        return int((instant.astimezone(zone).replace(tzinfo=UTC) - instant).total_seconds())

    def has_begun(time: int) -> bool:
        return offset_at(time) == offset

    offset = offset_at(times[0])
    yield offset, times[0]
    for before, after in paced(pairwise(times)):
        if offset_at(after) != offset:
            offset = offset_at(after)
            yield offset, before + bisect_left(range(before, after), True, key=has_begun)


@cache
def database_version() -> str:
    """Return a digest of the files of all zones, except for the link to the host's own."""
    names = sorted(available_timezones() - {"localtime"})
    return _digest(b"".join(name.encode() + zone_file(name) for name in paced(names)))


def _digest(data: bytes) -> str:
    return sha256(data).hexdigest()[:16]


@lru_cache(256)
def coarse_zone_version(name: str) -> str:
    """Return the checksum of a zone's offsets at midnight that cluster version 15 records, or "" for a fixed offset."""
    with suppress(SqlError):
        zone = find_zone(name)
        if not isinstance(zone, timezone):
            offsets = [(zone.utcoffset(EPOCH + timedelta(day)) or timedelta()).seconds for day in paced(SAMPLED_DAYS)]
            return f"{crc32(str(offsets).encode()):08x}"
    return ""


@cache
def coarse_database_version() -> str:
    """Return the release of the data, such as 2025b, which cluster version 15 records."""
    for folder in TZPATH:
        with suppress(OSError), Path(folder, "tzdata.zi").open(encoding="utf-8") as source:
            return source.readline().removeprefix("# version").strip()
    return str(tzdata.IANA_VERSION)
