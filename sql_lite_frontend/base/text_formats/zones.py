"""The abbreviations of time zones that only PostgreSQL's dialect reads, with PostgreSQL's meanings."""

from datetime import timedelta, timezone, tzinfo

from argosy.node.base.dates import datetime, hide_date_classes
from argosy.sql.base import temporal

__dir__ = hide_date_classes(globals())

# By hours east of UTC.
_FIXED = {
    -10: "HST TAHT", -9: "AKST", -8: "AKDT", -5: "ACT COT PET", -4: "AMT AST BOT", -3.5: "NST",
    -3: "ADT BRT CLST GFT PYST UYT WGT", -2.5: "NDT", -2: "BRST FNT UYST WGST", -1: "AZOT", 0: "AZOST UT",
    1: "MEZ WAT WETDST", 2: "CETDST IST MEST MESZ METDST SAST", 3: "EAT EETDST FET IDT", 3.5: "IRT",
    4: "MSD MUT RET SCT", 4.5: "AFT", 5: "MVT PKT TJT UZT", 5.75: "NPT", 6: "ALMT BDT BTT PKST", 6.5: "MMT", 7: "ICT",
    8: "AWST BNT HKT MYT PHT", 9: "KST", 9.5: "ACST", 10: "AEST KDT PGT", 10.5: "ACDT", 11: "AEDT",
    12: "FJT NZST NZT", 12.75: "CHAST", 13: "FJST NZDT", 13.75: "CHADT",
}  # fmt: skip
OFFSETS = {name: timedelta(hours=hours) for hours, names in _FIXED.items() for name in names.split()}
# The offsets of these have changed over the years.
STANDARD_TIMES = {
    "ART": "America/Argentina/Buenos_Aires", "MSK": "Europe/Moscow", "SGT": "Asia/Singapore",
    "VET": "America/Caracas",
}  # fmt: skip


class _StandardTime(tzinfo):
    """The time of a zone without its summer time."""

    def __init__(self, name: str, zone: tzinfo) -> None:
        self._name, self._zone = name, zone

    def utcoffset(self, value: datetime | None) -> timedelta | None:
        """Return the zone's standard offset at a local time."""
        offset, summer = self._zone.utcoffset(value), self._zone.dst(value)
        return None if offset is None else offset - (summer or timedelta())

    def fromutc(self, value: datetime) -> datetime:
        """Return the local time. The inherited method assumes that the standard offset never changes."""
        local = self._zone.fromutc(value.replace(tzinfo=self._zone))
        summer = local.dst()
        return (local - summer if summer else local).replace(tzinfo=self)

    def dst(self, value: datetime | None) -> timedelta:
        """Return zero."""
        return timedelta()

    def tzname(self, value: datetime | None) -> str:
        """Return the abbreviation."""
        return self._name


def find_abbreviation(name: str) -> tzinfo | None:
    """Return the zone with an abbreviation in any case, or None if there is none."""
    name = name.upper()
    if name in STANDARD_TIMES:
        return _StandardTime(name, temporal.find_zone(STANDARD_TIMES[name]))
    return timezone(OFFSETS[name], name) if name in OFFSETS else None
