"""The versions of the host's time zone data, which an index on local times records."""

from contextlib import suppress
from datetime import timedelta, timezone
from functools import cache, lru_cache
from pathlib import Path
from zlib import crc32

from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import paced
from argosy.sql.base.text_formats.dates import find_zone
from argosy.sql.base.values import EPOCH

SAMPLED_DAYS = range(-70 * 365, 70 * 365)  # from 1900 to 2039


@lru_cache(256)
def zone_version(name: str) -> str:
    """Return a checksum of a zone's daily offsets, or "" for a fixed offset. Updates of other zones leave it alone."""
    with suppress(SqlError):
        zone = find_zone(name)
        if not isinstance(zone, timezone):
            offsets = [(zone.utcoffset(EPOCH + timedelta(day)) or timedelta()).seconds for day in paced(SAMPLED_DAYS)]
            return f"{crc32(str(offsets).encode()):08x}"
    return ""


@cache
def database_version() -> str:
    """Return the release of the data that `zoneinfo` reads, such as 2025b."""
    from zoneinfo import TZPATH

    for folder in TZPATH:
        with suppress(OSError), Path(folder, "tzdata.zi").open(encoding="utf-8") as source:
            return source.readline().removeprefix("# version").strip()
    import tzdata

    return str(tzdata.IANA_VERSION)
