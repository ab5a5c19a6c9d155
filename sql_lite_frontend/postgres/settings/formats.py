"""The text formats that a session can choose instead of the standard ones."""

from datetime import tzinfo
from functools import partial
from math import isfinite
from typing import NamedTuple

from argosy.sql.base.arrays import format_array
from argosy.sql.base.datatypes.definition import Writer
from argosy.sql.base.datatypes.pg_types import text_encoder
from argosy.sql.base.interval import Interval, truncating_divmod
from argosy.sql.base.text_formats.numbers import write_double
from argosy.sql.base.types import Type, TypeInfo

_ESCAPED_BYTES = [chr(each) if 32 <= each < 127 else f"\\{each:03o}" for each in range(256)]
_ESCAPED_BYTES[ord("\\")] = "\\\\"


class TextStyle(NamedTuple):
    """The settings on which the text of a value depends."""

    zone: tzinfo
    interval_style: str
    extra_float_digits: int
    bytea_output: str
    client_encoding: str

    def encoder(self, info: TypeInfo) -> Writer:
        """Return the function that writes a non-NULL value."""
        kind = info.type.element or info.type
        write: Writer
        if kind is Type.INTERVAL and self.interval_style == "iso_8601":
            write = _write_iso_interval
        elif kind is Type.REAL and self.extra_float_digits <= 0:
            write = partial(_write_rounded, max((6 if info.declared else 15) + self.extra_float_digits, 1))
        elif kind is Type.BLOB and self.bytea_output == "escape":
            write = _write_escaped_bytes
        else:
            return text_encoder(info, self.zone)
        return partial(format_array, write=write) if info.type.element else write


def _write_rounded(digits: int, value: float) -> str:
    return f"{value:.{digits}g}" if isfinite(value) else write_double(value)


def _write_escaped_bytes(value: bytes) -> str:
    return "".join([_ESCAPED_BYTES[each] for each in value])


def _write_iso_interval(value: Interval) -> str:
    months, days, micros = value.parts
    years, months = truncating_divmod(months, 12)
    hours, micros = truncating_divmod(micros, 3_600_000_000)
    minutes, micros = truncating_divmod(micros, 60_000_000)
    date = "".join(f"{count}{unit}" for count, unit in ((years, "Y"), (months, "M"), (days, "D")) if count)
    time = "".join(f"{count}{unit}" for count, unit in ((hours, "H"), (minutes, "M")) if count)
    if micros:
        time += f"{micros / 1e6:.6f}".rstrip("0").rstrip(".") + "S"
    return f"P{date}T{time}" if time else f"P{date or 'T0S'}"
