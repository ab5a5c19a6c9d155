"""Translated expressions, and SQLite's conversions between their types.

The *kind* of a term is the name of its type in Argosy. SQLite holds a BOOLEAN as 0 or 1, a whole NUMERIC as an integer,
any other NUMERIC as a float, and times, UUIDs and JSON as text. These kinds are added:

MIXED     a REAL that SQLite holds as an integer in some rows
FLAG      a BOOLEAN column whose rows are text, such as 't'
DOCUMENT  JSON from a column, which SQLite takes for plain text
NOCASE    text with that collation
"""

import re
from collections.abc import Sequence
from copy import replace

from argosy.node.base.records import Record
from argosy.sql.shell.foreign_dumps.sqlite.tokens import RefusalError, unquote

OR, AND, NOT, COMPARISON, JOINING, SUM, PRODUCT, SIGN, ATOM = range(9)  # how tightly Argosy's operators bind
NUMBERS = frozenset(("BOOLEAN", "INTEGER", "NUMERIC", "REAL", "MIXED"))
AS_TEXT = "CAST({} AS TEXT)"
ROUGH = "~"  # It starts a form that gives only the order of the values. A template after it is right to the second.
HUGE = "huge"  # the form of a number that can be an integer which no float can hold
WORDS = "words"  # the form of a STRING column, beside which SQLite takes the text of a number for a number
NUMBER = r"^\s*[+-]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][+-]?[0-9]+)?"
WHOLE_NUMBER = rf"{NUMBER}\s*$"
_INTEGER = r"^\s*[+-]?[0-9]+"
_DIGITS = re.compile(r"strftime\('(?:%[YmdHMSjwWs])+'")
_TEXT_MAX = 1 << 20  # A conversion can repeat its operand, so nested ones grow exponentially.


class MixtureError(RefusalError):
    """A result depends on whether SQLite holds a number as an integer, which a REAL does not show."""


class Term(Record):
    """An expression of Argosy's dialect that has the value of one of SQLite's.

    - `whole` is the condition under which SQLite holds a MIXED as an integer, if that is known. An ANY has one only if
      it is a number.
    - `form` is the template that gives SQLite's text for a value of another type, if that is known.
    - `has_affinity` is true for a column or a cast, whose type SQLite applies to the other side of a comparison.
    - `is_float_or_zero` is true for a MIXED such as `coalesce(x, 0)`, whose quotients need no `whole`.
    """

    sql: str
    kind: str
    level: int = ATOM
    whole: str = ""
    form: str = ""
    has_affinity: bool = False
    is_float_or_zero: bool = False

    def within(self, level: int) -> str:
        """Return the text, in parentheses unless it binds at least as tightly as `level`."""
        return self.sql if self.level >= level else f"({self.sql})"

    @property
    def string(self) -> str | None:
        """The value of a string literal."""
        return unquote(self.sql) if re.fullmatch(r"(?:'[^']*')+", self.sql) else None


NULL = Term("NULL", "NULL")


def bounded(term: Term) -> Term:
    """Return a term unless it has grown too long."""
    if len(term.sql) + len(term.whole) > _TEXT_MAX:
        raise RefusalError("its translation is too long", "cast the operands to INTEGER or REAL")
    return term


def cast(term: Term, kind: str) -> Term:
    """Return Argosy's cast of a term."""
    return term if term.kind == kind else Term(f"CAST({term.sql} AS {kind})", kind)


def whole(term: Term) -> str:
    """Return the condition under which SQLite holds a number as an integer, or an empty string if it is not known."""
    if term.kind in ("MIXED", "ANY", "NUMERIC"):
        condition = f"{term.sql} = trunc({term.sql})" if term.kind == "NUMERIC" else term.whole
        return "" if "random(" in condition else condition
    return "FALSE" if term.kind == "REAL" else "TRUE"


def by_storage(term: Term, as_integer: str, as_float: str) -> str:
    """Return an expression that depends on how SQLite holds a number."""
    if not (condition := whole(term)):
        reason = "SQLite holds a number as an integer in some rows and as a float in others"
        raise MixtureError(reason, "cast it to INTEGER or REAL")
    return f"CASE WHEN {condition} THEN {as_integer} ELSE {as_float} END"


def mismatch(term: Term, wanted: str) -> RefusalError:
    """Return the refusal of a conversion."""
    return RefusalError(f"it uses {term.sql[:60]} as {wanted}", "use a value of that type")


def is_digits(term: Term) -> bool:
    """Return whether a term is a text that is known to spell an integer."""
    return term.level == ATOM and bool(_DIGITS.match(term.sql))


def _prefix(term: Term, pattern: str, kind: str) -> Term:
    """Return the number at the start of a text, or 0."""
    number = f"coalesce(CAST(regexp_substr({(sql := text(term).sql)}, '{pattern}') AS {kind}), 0)"
    return Term(f"CASE WHEN ({sql}) IS NOT NULL THEN {number} END", kind)


def number(term: Term) -> Term:
    """Return an operand of arithmetic: an INTEGER, a REAL, a MIXED, or an ANY that is a number."""
    if term.kind in ("INTEGER", "REAL", "MIXED") or (term.kind == "ANY" and term.whole):
        return term
    if term.form == HUGE:
        raise RefusalError(f"{term.sql[:60]} has too many digits for a float", "give its column the type INTEGER")
    if term.kind == "NUMERIC":
        return Term(cast(term, "REAL").sql, "MIXED", whole=whole(term))
    if term.kind in ("BOOLEAN", "NULL") or is_digits(term):
        return cast(term, "INTEGER")
    if term.kind not in ("TEXT", "ANY"):
        raise RefusalError(f"it computes with {term.sql[:60]}", "use a number, such as the julianday() of a date")
    start = f"coalesce(regexp_substr({text(term).sql}, '{NUMBER}'), '0')"
    sql = (
        f"CASE WHEN typeof({term.sql}) <> 'text' THEN {cast(term, 'ANY').sql}"
        f" WHEN {start} ~ '[.eE]' THEN CAST({start} AS REAL) ELSE CAST({start} AS INTEGER) END"
    )
    return Term(sql, "ANY", whole=f"typeof({sql}) = 'integer'")


def real(term: Term) -> Term:
    """Return SQLite's cast to REAL."""
    term = number(term)
    return Term(term.sql, "REAL", term.level) if term.kind == "MIXED" else cast(term, "REAL")


def integer(term: Term) -> Term:
    """Return SQLite's cast to INTEGER, which drops a fraction."""
    if term.kind == "TEXT" and not is_digits(term):
        return _prefix(term, _INTEGER, "INTEGER")
    if term.kind == "ANY":
        sql = f"CASE WHEN typeof({term.sql}) = 'real' THEN {integer(cast(term, 'REAL')).sql}"
        return Term(f"{sql} ELSE {_prefix(term, _INTEGER, 'INTEGER').sql} END", "INTEGER")
    term = term if term.kind == "NUMERIC" else number(term)
    return term if term.kind == "INTEGER" else Term(f"CAST(trunc({term.sql}) AS INTEGER)", "INTEGER")


def condition(term: Term) -> Term:
    """Return whether SQLite takes a value for true."""
    if term.kind in ("BOOLEAN", "NULL"):
        return term
    return Term(f"{number(term).within(JOINING)} <> 0", "BOOLEAN", COMPARISON)


def plain(term: Term) -> Term:
    """Return a value as SQLite holds it: as NULL, INTEGER, REAL, TEXT, BLOB or ANY."""
    if term.kind in ("NULL", "INTEGER", "REAL", "TEXT", "BLOB", "ANY"):
        return term
    if term.kind == "BOOLEAN":
        return number(term)
    if term.kind in NUMBERS:
        return Term(by_storage(term, cast(cast(term, "INTEGER"), "ANY").sql, cast(term, "ANY").sql), "ANY")
    if not term.form or term.form.startswith(ROUGH):
        raise _unknown_text(term)
    return Term(term.form.format(term.sql), "TEXT")


def sortable(term: Term) -> Term:
    """Return a term if Argosy sorts and groups its values as SQLite does."""
    if not (term.form or term.kind in (*NUMBERS, "NULL", "TEXT", "NOCASE", "BLOB", "ANY")):
        raise _unknown_text(term)
    return term


def are_roughly_alike(terms: Sequence[Term]) -> bool:
    """Return whether one TIMESTAMP has a rough form, and the others are spelled like it up to their seconds."""
    forms = {each.form if each.kind == "TIMESTAMP" else "" for each in terms if each.kind != "NULL"}
    return ROUGH + AS_TEXT in forms and all(each.lstrip(ROUGH) == AS_TEXT or "DD HH24" in each for each in forms)


def _unknown_text(term: Term) -> RefusalError:
    reason = f"the text of {term.sql[:60]} is not known"
    return RefusalError(reason, "use datetime() of a time whose rows differ in their form, or a TEXT column")


def text(term: Term) -> Term:
    """Return SQLite's cast to TEXT."""
    if term.kind == "BLOB":
        raise mismatch(term, "text")
    return cast(plain(term), "TEXT")


def unified(terms: Sequence[Term]) -> tuple[list[Term], Term]:
    """Convert the alternatives for one value to one type. Also return a term without text that describes the value."""
    shapes = {(each.kind, each.form) for each in terms if each.kind != "NULL"} or {("NULL", "")}
    kinds = {kind for kind, _ in shapes}
    is_huge = any(form == HUGE for _, form in shapes)
    if len(shapes) == 1 and kinds.isdisjoint(("NOCASE", "MIXED")):
        return list(terms), Term("", kinds.pop(), form=shapes.pop()[1])
    if kinds <= {"BOOLEAN", "INTEGER", "NUMERIC"}:
        values = [number(each) if each.kind == "BOOLEAN" else each for each in terms]
        return values, Term("", "NUMERIC" if "NUMERIC" in kinds else "INTEGER", form=HUGE * is_huge)
    if kinds == {"TIMESTAMP"} and any(form[:1] in ("", ROUGH) for _, form in shapes):
        return list(terms), Term("", "TIMESTAMP", form=(ROUGH + AS_TEXT) * are_roughly_alike(terms))
    if kinds <= NUMBERS and not is_huge:
        is_zero = all(each.kind in ("REAL", "NULL") or each.sql == "0" or each.is_float_or_zero for each in terms)
        return [each if each.kind == "MIXED" else real(each) for each in terms], Term(
            "", "MIXED", is_float_or_zero=is_zero
        )
    if "JSON" in kinds or "BLOB" in kinds:
        raise RefusalError("it mixes JSON or a BLOB with another type", "cast the alternatives to one type")
    if kinds.isdisjoint((*NUMBERS, "ANY")):
        return list(map(text, terms)), Term("", "TEXT")
    return [cast(plain(each), "ANY") for each in terms], Term("", "ANY")


def choice(tests: Sequence[str], terms: Sequence[Term], template: str = "") -> Term:
    """Return the first term whose test holds, or else the last. `template` can spell that with a list of the terms."""

    def case(values: Sequence[str]) -> str:
        branches = "".join(f"WHEN {test} THEN {each} " for test, each in zip(tests, values, strict=False))
        return f"CASE {branches}ELSE {values[-1]} END"

    values, result = unified(terms)
    texts, wholes = [each.sql for each in values], list(map(whole, terms))
    sql = template.format(", ".join(texts)) if template else case(texts)
    return replace(result, sql=sql, whole=case(wholes) if result.kind == "MIXED" and all(wholes) else "")
