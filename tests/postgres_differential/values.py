"""The types, their sample values, and statements that have such values as literals or as parameters.

The generators write a *slot* for each value: `${int4}` has that type, `${int4?}` takes it from its context, and
`${int4!}` can also be an extreme value. `${int4:1|2}` lists its own values. One pattern can thus be sent several times,
which exercises cached plans.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from random import Random


@dataclass(frozen=True)
class Kind:
    """A type. `common` values are stored in tables. `extreme` ones can be invalid, and only meet one function."""

    oid: int
    columns: list[str]
    common: list[str]
    extreme: list[str]


def _kind(oid, columns, common, extreme):
    return Kind(oid, columns.split("|"), common.split("|"), extreme.split("|"))


_WORDS = "|a|b|ab|A|abc|a b|é|b%|a_|it's|12|日本"
_MOMENTS = (
    "2024-03-10 01:30:00|2024-03-10 02:30:00|2024-03-09 02:30:00|2024-11-03 01:30:00|2024-02-29 00:00:00"
    "|2023-12-31 23:59:59.999999|2024-01-01 00:00:00|1969-12-31 23:59:59.5|2021-01-03 12:00:00.25|2024-01-31 18:45:10"
)
_FAR_MOMENTS = "0001-01-02 00:00|9999-12-30 23:59:59|1883-11-18 12:00|2000-01-01T00:00:00Z|epoch|2023-02-29 10:00"
_DOCUMENTS = (
    '{}|[]|null|true|7|"a"|{"a": 1}|{"a": {"b": [1, 2]}, "b": null}|[1, "a", null, [2]]|{"b":2,"ab":"é","a":[]}|["a"]'
)
_ODD_DOCUMENTS = r'1e2|-0|1.50|{"a":1,"a":2}| [ 1 , 2 ] |"\u00e9\n\""|""|{"":0}|[1,]|01|[{"a":null}]|1e-7'
KINDS = {
    "bool": _kind(16, "boolean", "true|false", "t|no| ON |0|tr|o|"),
    "int2": _kind(21, "smallint", "0|1|2|3|-1|-2|7|12|100", "32767|-32768|32768| 5 |+3|1.0"),
    "int4": _kind(23, "integer", "0|1|2|3|4|5|-1|-3|10|64|1000|2147483647", "-2147483648|2147483648|46341|31|32|"),
    "int8": _kind(20, "bigint", "0|1|2|3|-1|5|4294967296|9007199254740993", f"{2**63 - 1}|{-(2**63)}|{2**63}|63"),
    "numeric": _kind(
        1700,
        "numeric|numeric(8,2)|numeric(4)",
        "0|1|2|1.5|-1.5|2.5|0.1|0.125|1.50|99.995|-0.004|1000|12345.678",
        "1e20|1e-20|-0.0|.5|5.|99999999999999999999.5|2147483647.5|-0.5|0.00001|9999.9999|1e|0.000",
    ),
    "float4": _kind(700, "real", "0|1|2|1.5|-2.5|0.1|1000|NaN|Infinity", "-0|3.4e38|1e-45|16777217|1e39|-inf|1e6"),
    "float8": _kind(
        701,
        "double precision",
        "0|1|2|1.5|-2.5|0.1|0.5|9007199254740992|NaN|-Infinity",
        "-0|1e308|5e-324|1e15|1e-5|123456789.123456789|1e400|inf|2147483647.5|9223372036854775808",
    ),
    "text": _kind(25, "text", _WORDS + "|a | a", 'a,b,,c|%|_|\\|a\\b|É|Hello wORLD-x1y|\t\n|😀|"|NULL|{a}|(a)|1.5|t'),
    "varchar": _kind(1043, "varchar(3)|varchar(10)|varchar", _WORDS + "|a |ab    ", "2024-01-01|abcdefghijk"),
    "bpchar": _kind(1042, "char(3)|char(5)", _WORDS + "|a ", " a|abcdef|   "),
    "bytea": _kind(17, "bytea", r"|a|ab|\x00|\x0001|\xff|\x61ff00", r"\\|\001a|\x6|\xZZ|\x 61|é|\9"),
    "uuid": _kind(
        2950,
        "uuid",
        "|".join(f"{each * 8}-0000-4000-8000-00000000000{each}" for each in "01af"),
        "{A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11}|a0eebc999c0b4ef8bb6d6bb9bd380a11|a0ee",
    ),
    "date": _kind(
        1082,
        "date",
        "2024-03-10|2024-11-03|2024-02-29|2024-01-31|2023-12-31|2024-01-01|2021-01-03|1969-12-31|2000-01-01",
        "0001-01-02|9999-12-30|1582-10-10|1900-02-29|20240229|Jan 5, 2024|2024-1-5|2024-13-01|2024-01-01 10:00",
    ),
    "time": _kind(1083, "time", "00:00:00|01:30:00|12:00:00.5|23:59:58.999999|18:45:10", "1:2|12:00 AM|25:00|10:00+02"),
    "timestamp": _kind(1114, "timestamp|timestamp(0)|timestamp(3)", _MOMENTS, _FAR_MOMENTS),
    "timestamptz": _kind(
        1184,
        "timestamptz|timestamptz(1)",
        _MOMENTS + "|2024-11-03 05:30:00+00|2024-06-01 00:00:00+05:45",
        _FAR_MOMENTS + "|2024-07-01 12:00 Europe/Paris|2024-01-01 12:00 PST|2024-01-01 00:00+16",
    ),
    "interval": _kind(
        1186,
        "interval",
        "0|1 day|1 mon|-1 mon|1 year 2 mons|01:30:00|-3 days 04:05:06.5|36:00:00|1 mon -1 day|00:00:00.000001",
        "24 hours|30 days|1.5 months|P1Y2M3DT4H|1-2|2 weeks ago|-1.5 days|1000 years|90|1 fortnight|100000 hours",
    ),
    "json": _kind(114, "json", _DOCUMENTS, _ODD_DOCUMENTS),
    "jsonb": _kind(3802, "jsonb", _DOCUMENTS, _ODD_DOCUMENTS),
    "inet": _kind(869, "inet", "10.0.0.1|10.0.0.2|192.168.0.1", "::1|10.0.0.0/8|10.0.0.1/32|256.0.0.1|::FFFF:1.2.3.4"),
    "int4[]": _kind(
        1007, "integer[]", "{}|{1}|{1,2}|{2,1}|{1,NULL}|{3,3,0}|{NULL}", "{{1,2},{3,4}}|[0:1]={1,2}|{ 1 , 2 }|{1,}|{a}"
    ),
    "text[]": _kind(
        1009, "text[]", '{}|{a}|{a,b}|{b,NULL}|{""}|{"a b",é}|{0}', r'{"NULL",null}|{{a},{b}}|{"\"\\"}|{a,-1}|{a'
    ),
}
# json has no order, and inet has another one than in PostgreSQL.
ORDERED = [name for name in KINDS if name not in ("json", "inet")]
_SLOT = re.compile(r"\$\{([\w\[\]]+)([?!]?)(?::([^}]*))?\}")
_NUMBER = re.compile(r"-?\d+(\.\d+)?")


@dataclass(frozen=True)
class Parameter:
    """A parameter. Its `oid` is 0 if the server infers the type."""

    text: str | None
    oid: int = 0
    binary: bool = False


@dataclass(frozen=True)
class Statement:
    """A statement, how to send it, and what SQL leaves open about its answer.

    `ordered`: the order of the rows is defined. `merges`: it picks one of several equal values, such as 1.5 and 1.50.
    `several_faults`: it can break several rules, of which either is reported. `ill_typed`: it may not be valid.
    """

    text: str
    parameters: tuple[Parameter, ...] = ()
    binary: bool = False
    prepared: bool = False
    ordered: bool = False
    merges: bool = False
    several_faults: bool = False
    ill_typed: bool = False

    def __str__(self):
        notes = [
            f"${number} = {each.text!r}{f' (OID {each.oid})' * bool(each.oid)}{' in binary' * each.binary}"
            for number, each in enumerate(self.parameters, 1)
        ] + ["binary results"] * self.binary
        return f"{self.text};" + (f"  -- {', '.join(notes)}" if notes else "")


def quote(text):
    return "NULL" if text is None else "'" + text.replace("'", "''") + "'"


def fill(rng: Random, pattern, style, **options):
    """Return a statement with values in the slots. `style` is "literal", "inferred", "text" or "binary"."""
    parameters = []

    def value(slot):
        name, mark, listed = slot.groups()
        kind = replace(KINDS[name], common=listed.split("|")) if listed else KINDS[name]
        is_extreme = mark == "!" and rng.random() < 0.35
        text = None if rng.random() < 0.07 else rng.choice(kind.extreme if is_extreme else kind.common)
        cast = "" if mark == "?" else "::char(6)" if name == "bpchar" else f"::{name}"
        if style == "literal":
            is_plain = name == "int4" or (name == "numeric" and "." in (text or ""))
            is_plain |= mark == "?" and name in ("int2", "int8", "float8")
            if text in kind.common and _NUMBER.fullmatch(text) and is_plain:
                return text if mark == "?" or text[0] != "-" else f"({text})"
            return quote(text) + cast
        is_typed = style != "inferred"
        parameters.append(Parameter(text, kind.oid * is_typed, style == "binary" and not is_extreme))
        return f"${len(parameters)}" + ("" if is_typed and name != "bpchar" else cast)

    text = _SLOT.sub(value, pattern)
    prepared = style != "literal"
    return Statement(text, tuple(parameters), binary=prepared and rng.random() < 0.5, prepared=prepared, **options)


@dataclass(frozen=True)
class Sender:
    """A sender of patterns. `execute` returns whether a statement succeeded."""

    rng: Random
    execute: Callable[[Statement], bool]
    repeats: int

    def send(self, pattern, style="literal", **options):
        return self.execute(fill(self.rng, pattern, style, **options))

    def vary(self, pattern, **options):
        """Send a pattern repeatedly with literals, and then as a prepared statement, each time with new values."""
        for style in ("literal", self.rng.choice(("inferred", "text", "binary"))):
            for _ in range(self.repeats):
                self.send(pattern, style, **options)
