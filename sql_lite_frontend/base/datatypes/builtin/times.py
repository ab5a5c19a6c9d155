"""DATE, TIME, TIMESTAMP, TIMESTAMPTZ and INTERVAL.

Their values are `date`, a naive `time`, a naive `datetime`, a `datetime` in UTC, and `Interval`. A date or a
timestamp can also be an `Infinity`.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, time, timedelta, tzinfo
from functools import partial
from operator import methodcaller
from struct import Struct

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.sql.base import temporal
from argosy.sql.base.datatypes.definition import (
    CatalogEntry,
    Conversion,
    Conversions,
    Converter,
    DataType,
    Mode,
    Reader,
    Receiver,
    Writer,
    single_modifier,
    single_size,
)
from argosy.sql.base.datatypes.keys import encode_integer
from argosy.sql.base.errors import SqlError
from argosy.sql.base.infinity import INFINITE_DAYS, INFINITE_MICROS, INFINITIES, Infinity
from argosy.sql.base.interval import (
    DAY_MICROS,
    Interval,
    format_clock,
    format_interval,
    parse_interval,
    round_micros,
    total_micros,
    truncate,
)
from argosy.sql.base.rows import Value
from argosy.sql.base.temporal import micros_to_time, time_to_micros
from argosy.sql.base.text_formats import dates
from argosy.sql.base.text_formats.encodings import Encoding
from argosy.sql.base.types import TEMPORAL_TYPES, Type
from argosy.sql.base.values import (
    EPOCH,
    EPOCH_ORDINAL,
    EPOCH_UTC,
    MICROSECOND,
    date_to_days,
    days_to_date,
    timestamp_to_micros,
)

__dir__ = hide_date_classes(globals())

FRACTION_PLACES_MAX = 6
_EPOCH = datetime(2000, 1, 1)
_EPOCH_UTC = _EPOCH.replace(tzinfo=UTC)
_EPOCH_ORDINAL = _EPOCH.toordinal()
_INT32, _INT64, _SENT_INTERVAL = Struct("!i"), Struct("!q"), Struct("!qii")
_STORED_INTERVAL = Struct("<iiq")  # months, days and microseconds
_ALL_FIELDS, _ANY_PRECISION = 0x7FFF, 0xFFFF
_YEAR, _MONTH, _DAY, _HOUR, _MINUTE, _SECOND = 4, 2, 8, 1 << 10, 1 << 11, 1 << 12
# The first modifier of INTERVAL is a mask of its fields.
INTERVAL_MASKS = {
    "": _ALL_FIELDS, "YEAR": _YEAR, "MONTH": _MONTH, "DAY": _DAY, "HOUR": _HOUR, "MINUTE": _MINUTE, "SECOND": _SECOND,
    "YEAR TO MONTH": _YEAR | _MONTH, "DAY TO HOUR": _DAY | _HOUR, "DAY TO MINUTE": _DAY | _HOUR | _MINUTE,
    "DAY TO SECOND": _DAY | _HOUR | _MINUTE | _SECOND, "HOUR TO MINUTE": _HOUR | _MINUTE,
    "HOUR TO SECOND": _HOUR | _MINUTE | _SECOND, "MINUTE TO SECOND": _MINUTE | _SECOND,
}  # fmt: skip
_KEYWORD_LITERAL = "{type} '{text}'"


def _encode_date(value: date | Infinity) -> int:
    return value.number(32) if isinstance(value, Infinity) else value.toordinal() - EPOCH_ORDINAL


def _decode_date(origin: int, days: int) -> date | Infinity:
    try:
        return date.fromordinal(origin + days)
    except OverflowError, ValueError:
        if days not in INFINITE_DAYS:
            raise OverflowError from None
        return INFINITE_DAYS[days]


def _encode_timestamp(value: datetime | Infinity) -> int:
    if isinstance(value, Infinity):
        return value.number(64)
    return (value - (EPOCH if value.tzinfo is None else EPOCH_UTC)) // MICROSECOND


def _decode_timestamp(origin: datetime, micros: int) -> datetime | Infinity:
    try:
        return origin + micros * MICROSECOND
    except OverflowError:
        if micros not in INFINITE_MICROS:
            raise
        return INFINITE_MICROS[micros]


def _send_date(value: date | Infinity) -> bytes:
    return _INT32.pack(value.number(32) if isinstance(value, Infinity) else value.toordinal() - _EPOCH_ORDINAL)


def _send_timestamp(origin: datetime, value: datetime | Infinity) -> bytes:
    return _INT64.pack(value.number(64) if isinstance(value, Infinity) else (value - origin) // MICROSECOND)


def _parser(read: Reader) -> Reader:
    """Return the cast from text in Argosy's dialect."""
    return lambda text: INFINITIES.get(text) or read(text.strip())


class _Date(DataType):
    storage = Type.DATE
    catalog = CatalogEntry(1082, "date", 1182, 4, "Dip")
    names = "DATE"
    value_class, struct_code, filler = date, "i", days_to_date(0)
    casts_to = TEMPORAL_TYPES
    accepts, literal = "literal", _KEYWORD_LITERAL
    format_hint = "use the format 2024-02-29"
    encode = staticmethod(_encode_date)
    decode = staticmethod(partial(_decode_date, EPOCH_ORDINAL))
    key = staticmethod(lambda value: encode_integer(date_to_days(value)))
    parse = staticmethod(_parser(temporal.read_date))
    convert = staticmethod(lambda value: value.date() if isinstance(value, datetime) else value)
    read = staticmethod(dates.read_date)
    show = write = staticmethod(methodcaller("isoformat"))
    send = staticmethod(_send_date)
    receive = staticmethod(lambda data: _decode_date(_EPOCH_ORDINAL, *_INT32.unpack(data)))

    def encode_column(self, values: list[Value]) -> Iterable[Value]:
        if Infinity in map(type, values):
            return super().encode_column(values)
        return [each.toordinal() - EPOCH_ORDINAL for each in values]

    def conversions(self) -> Conversions:
        return {
            ("date", "timestamp"): Conversion(Mode.IMPLICIT, temporal.to_timestamp),
            ("date", "timestamptz"): Conversion(Mode.IMPLICIT, _midnight, True),
        }

    def reader(self, zone: tzinfo = UTC) -> Reader:
        return self.fitted(partial(dates.read_date, zone=zone) if isinstance(zone, dates.OrderedZone) else self.read)


def _midnight(zone: tzinfo, day: date) -> datetime:
    return dates.from_local(zone, temporal.to_timestamp(day))


@dataclass(frozen=True)
class WithSeconds(DataType):
    """A type whose seconds can be rounded to some decimal `places`."""

    places: int | None = None

    struct_code = "q"
    accepts, literal = "literal", _KEYWORD_LITERAL

    def __str__(self) -> str:
        return str(self.storage) if self.places is None else f"{self.storage}({self.places})"

    def with_sizes(self, name: str, sizes: Sequence[int], location: int) -> DataType:
        return replace(self, places=min(single_size(name, sizes, location), FRACTION_PLACES_MAX)) if sizes else self

    def with_modifiers(self, modifiers: Sequence[int], location: int) -> DataType:
        return replace(self, places=min(single_modifier(modifiers, location), FRACTION_PLACES_MAX))

    def typmod(self) -> int:
        return -1 if self.places is None else self.places

    def includes(self, other: DataType) -> bool:
        if not isinstance(other, WithSeconds) or replace(other, places=self.places) != self:
            return False
        return self.places is None or (other.places is not None and other.places <= self.places)


class _Time(WithSeconds):
    storage = Type.TIME
    catalog = CatalogEntry(1083, "time", 1183, 8, "Ddp", "time without time zone")
    names = "TIME, TIME WITHOUT TIME ZONE"
    value_class, filler = time, time()
    casts_to = (Type.INTERVAL,)
    format_hint = "use the format 12:30:00, without a time zone"
    encode = staticmethod(time_to_micros)
    decode = staticmethod(micros_to_time)
    key = staticmethod(lambda value: encode_integer(time_to_micros(value)))
    parse = staticmethod(lambda text: temporal.read_time(text.strip()))
    show = staticmethod(lambda value: format_clock(time_to_micros(value)))
    read = staticmethod(dates.read_time)
    write = staticmethod(dates.write_time)
    send = staticmethod(lambda value: _INT64.pack(time_to_micros(value)))

    def convert(self, value: Interval | datetime) -> time:
        return micros_to_time(value.parts[2]) if isinstance(value, Interval) else value.time()

    def fit(self, column: str | None) -> Converter | None:
        if (places := self.places) is None:
            return None
        last = DAY_MICROS - 10 ** (FRACTION_PLACES_MAX - places)
        return lambda value: micros_to_time(min(round_micros(time_to_micros(value), places), last))

    def conversions(self) -> Conversions:
        return {
            ("time", "interval"): Conversion(Mode.IMPLICIT, IntervalType.convert),
            ("interval", "time"): Conversion(Mode.ASSIGNMENT, self.convert),
        }

    def receiver(self, encoding: Encoding) -> Receiver:
        return _decode_time


def _decode_time(data: bytes) -> time:
    (micros,) = _INT64.unpack(data)
    if not 0 <= micros < DAY_MICROS:
        raise SqlError("22008", "time out of range")
    return micros_to_time(micros)


class _Timestamp(WithSeconds):
    storage = Type.TIMESTAMP
    catalog = CatalogEntry(1114, "timestamp", 1115, 8, "Ddp", "timestamp without time zone")
    names = "TIMESTAMP, TIMESTAMP WITHOUT TIME ZONE, DATETIME, DATETIME2, SMALLDATETIME"
    value_class, filler = datetime, EPOCH
    casts_to = (*TEMPORAL_TYPES, Type.TIME)
    format_hint = "use the format 2024-02-29 12:30:00, in UTC and without a time zone, or cast to TIMESTAMPTZ"
    encode = staticmethod(_encode_timestamp)
    decode = staticmethod(partial(_decode_timestamp, EPOCH))
    key = staticmethod(lambda value: encode_integer(timestamp_to_micros(value)))
    parse = staticmethod(_parser(temporal.read_naive_timestamp))
    convert = staticmethod(temporal.to_timestamp)
    read = staticmethod(dates.read_timestamp)
    write = staticmethod(dates.write_timestamp)
    send = staticmethod(partial(_send_timestamp, _EPOCH))
    receive = staticmethod(lambda data: _decode_timestamp(_EPOCH, *_INT64.unpack(data)))

    def encode_column(self, values: list[Value]) -> Iterable[Value]:
        if Infinity in map(type, values):
            return super().encode_column(values)
        return [(each - (EPOCH if each.tzinfo is None else EPOCH_UTC)) // MICROSECOND for each in values]

    def show(self, value: datetime) -> str:
        if value.tzinfo is None:
            return value.isoformat(" ")
        return f"{value.date()} {format_clock(time_to_micros(value.time()))}+00"

    def fit(self, column: str | None) -> Converter | None:
        return None if self.places is None else partial(_round_half_up, self.places)

    def postgres_fit(self, explicit: bool = False) -> Converter | None:
        return None if self.places is None else partial(_round_from_2000, 10 ** (FRACTION_PLACES_MAX - self.places))

    def conversions(self) -> Conversions:
        local = dates.to_local
        return {
            ("timestamp", "timestamptz"): Conversion(Mode.IMPLICIT, dates.from_local, True),
            ("timestamp", "date"): Conversion(Mode.ASSIGNMENT, methodcaller("date")),
            ("timestamp", "time"): Conversion(Mode.ASSIGNMENT, methodcaller("time")),
            ("timestamptz", "timestamp"): Conversion(Mode.ASSIGNMENT, local, True),
            ("timestamptz", "date"): Conversion(Mode.ASSIGNMENT, lambda zone, value: local(zone, value).date(), True),
            ("timestamptz", "time"): Conversion(Mode.ASSIGNMENT, lambda zone, value: local(zone, value).time(), True),
        }

    def reader(self, zone: tzinfo = UTC) -> Reader:
        return self.fitted(
            partial(dates.read_timestamp, zone=zone) if isinstance(zone, dates.OrderedZone) else self.read
        )


def _round_half_up(places: int, value: datetime) -> datetime:
    if isinstance(value, Infinity):
        return value
    try:
        return value + (round_micros(value.microsecond, places) - value.microsecond) * MICROSECOND
    except OverflowError:
        raise SqlError("22003", "TIMESTAMP is out of range (years 1 to 9999)") from None


def _round_from_2000(unit: int, value: datetime) -> datetime:
    """Round to `unit` microseconds. A tie goes away from the year 2000, from which PostgreSQL counts."""
    if isinstance(value, Infinity):
        return value
    excess = value.microsecond % unit
    rounds_up = 2 * excess > unit or (2 * excess == unit and value.year >= 2000)
    try:
        return value + timedelta(microseconds=unit * rounds_up - excess)
    except OverflowError:
        raise SqlError("22008", "timestamp out of range") from None


class _TimestampTz(_Timestamp):
    storage = Type.TIMESTAMPTZ
    catalog = CatalogEntry(1184, "timestamptz", 1185, 8, "Ddp", "timestamp with time zone")
    names = "TIMESTAMPTZ, TIMESTAMP WITH TIME ZONE"
    value_class, filler = temporal.ZonedParameter, EPOCH_UTC  # Only a parameter has this class, until it is bound.
    format_hint = "use the format 2024-02-29 12:30:00+01:00"
    decode = staticmethod(partial(_decode_timestamp, EPOCH_UTC))
    parse = staticmethod(_parser(lambda text: temporal.to_timestamptz(temporal.read_timestamp(text))))
    convert = staticmethod(temporal.to_timestamptz)
    send = staticmethod(partial(_send_timestamp, _EPOCH_UTC))
    receive = staticmethod(lambda data: _decode_timestamp(_EPOCH_UTC, *_INT64.unpack(data)))

    def reader(self, zone: tzinfo = UTC) -> Reader:
        return self.fitted(partial(dates.read_timestamptz, zone))

    def writer(self, zone: tzinfo = UTC) -> Writer:
        return partial(dates.write_timestamptz, zone)


@dataclass(frozen=True)
class IntervalType(WithSeconds):
    """INTERVAL. `fields`, such as `DAY TO HOUR`, names the smallest unit that is kept and the unit of a bare number."""

    fields: str = ""

    storage = Type.INTERVAL
    catalog = CatalogEntry(1186, "interval", 1187, 16, "Tdp")
    names = ", ".join(f"INTERVAL {each}".strip() for each in INTERVAL_MASKS)
    value_class, struct_code, filler = Interval, "", Interval(0, 0, 0)
    casts_to = (Type.TIME,)
    encode = staticmethod(lambda value: _STORED_INTERVAL.pack(*value.parts))
    decode = staticmethod(lambda stored: Interval(*_STORED_INTERVAL.unpack(stored)))
    key = staticmethod(lambda value: encode_integer(total_micros(value)))
    parse = staticmethod(lambda text: parse_interval(text.strip()))
    convert = staticmethod(lambda value: Interval(0, 0, time_to_micros(value)))
    show = write = staticmethod(format_interval)
    send = staticmethod(lambda value: _SENT_INTERVAL.pack(*reversed(value.parts)))
    receive = staticmethod(lambda data: Interval(*reversed(_SENT_INTERVAL.unpack(data))))

    def __str__(self) -> str:
        return super().__str__().replace("INTERVAL", f"INTERVAL {self.fields}".strip())

    def with_sizes(self, name: str, sizes: Sequence[int], location: int) -> DataType:
        return WithSeconds.with_sizes(IntervalType(fields=name.partition(" ")[2]), name, sizes, location)

    def with_modifiers(self, modifiers: Sequence[int], location: int) -> DataType:
        kind = next((IntervalType(fields=each) for each, mask in INTERVAL_MASKS.items() if mask == modifiers[0]), None)
        if kind is None:
            raise SqlError("22023", "invalid INTERVAL type modifier", location)
        return WithSeconds.with_modifiers(kind, modifiers[1:], location) if modifiers[1:] else kind

    def typmod(self) -> int:
        if self.places is None and not self.fields:
            return -1
        return INTERVAL_MASKS[self.fields] << 16 | (_ANY_PRECISION if self.places is None else self.places)

    def fit(self, column: str | None) -> Converter | None:
        last = self.fields.rpartition(" ")[2].lower() or "second"
        places = FRACTION_PLACES_MAX if self.places is None else self.places

        def fit(value: Interval) -> Interval:
            months, days, micros = (value if last == "second" else truncate(value, last)).parts
            return Interval(months, days, round_micros(micros, places))

        return None if self.typmod() < 0 else fit

    def reader(self, zone: tzinfo = UTC) -> Reader:
        return self.fitted(partial(dates.read_interval, fields=self.fields.lower() or "second"))


DATE_TIME_TYPES = (_Date(), _Time(), _Timestamp(), _TimestampTz(), IntervalType())
