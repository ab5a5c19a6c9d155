"""SQLite's comparisons, arithmetic and LIKE, for the types of operands whose meaning is known."""

import re
from copy import replace
from string import ascii_lowercase, ascii_uppercase

from argosy.sql.shell.foreign_dumps.sqlite import terms
from argosy.sql.shell.foreign_dumps.sqlite.rows import is_spelled_in
from argosy.sql.shell.foreign_dumps.sqlite.terms import AND, COMPARISON, JOINING, NUMBERS, PRODUCT, SUM, Term
from argosy.sql.shell.foreign_dumps.sqlite.tokens import RefusalError

# SQLite changes and ignores the case only of ASCII letters.
LOWER = f"translate({{}}, '{ascii_uppercase}', '{ascii_lowercase}')"
UPPER = f"translate({{}}, '{ascii_lowercase}', '{ascii_uppercase}')"
TEST = ("BOOLEAN", COMPARISON)
_FLOAT_LITERAL = re.compile(r"CAST\((-?[0-9]*\.[0-9]*) AS REAL\)")


def literal(number: str) -> Term:
    """Return a number. Argosy would compute exactly with a bare decimal."""
    if re.fullmatch(r"-?[0-9]{1,19}", number) and -(2**63) <= int(number) < 2**63:
        level = terms.SIGN if number[0] == "-" else terms.ATOM
        return Term(number, "INTEGER", level, form=terms.HUGE * (abs(int(number)) > 2**53))
    return Term(f"CAST({number} AS REAL)", "REAL")


def _bare(term: Term) -> Term:
    match = _FLOAT_LITERAL.fullmatch(term.sql)
    return replace(term, sql=match[1]) if match else term


def infix(left: Term, name: str, right: Term, kind: str, level: int) -> Term:
    """Return Argosy's operator. Comparisons are never chained, because SQLite groups them differently."""
    return Term(f"{left.within(level + (level == COMPARISON))} {name} {right.within(level + 1)}", kind, level)


def arithmetic(name: str, left: Term, right: Term) -> Term:
    """Translate `+`, `-`, `*`, `/` or `%`. SQLite takes the remainder of whole numbers, and x / 0 is NULL."""
    left, right = terms.number(left), terms.number(right)
    kinds, wholes = {left.kind, right.kind}, [terms.whole(left), terms.whole(right)]
    kind = next(each for each in ("REAL", "MIXED", "ANY", "INTEGER") if each in kinds)
    may_truncate = not (left.is_float_or_zero or right.is_float_or_zero)
    if name == "%":
        left, right = terms.integer(left), terms.integer(right)
    elif kind != "ANY":
        left, right = (terms.real(each) if each.kind == "ANY" else each for each in (left, right))
        if left.kind != "INTEGER" and _bare(left) is left:
            right = _bare(right)
    if name in "/%" and not re.fullmatch(r"[0-9.]*[1-9][0-9.]*", _bare(right).sql):
        right = Term(f"nullif({right.sql}, 0)", right.kind)
    result = infix(left, name, right, kind, SUM if name in "+-" else PRODUCT)
    if name == "%" and kind != "INTEGER":
        kind = "REAL" if kind == "REAL" else "MIXED"
        result = Term(f"CAST({result.sql} AS REAL)", kind)
    if kind in ("MIXED", "ANY"):
        result = replace(result, whole=" AND ".join(each for each in wholes if each != "TRUE") * all(wholes))
    if name == "/" and kind == "MIXED" and may_truncate:
        return replace(result, sql=terms.by_storage(result, f"trunc({result.sql})", result.sql), level=terms.ATOM)
    return result


def comparable(name: str, left: Term, right: Term) -> tuple[Term, Term]:
    """Return operands that Argosy compares as SQLite compares the given ones."""
    if "NULL" in (left.kind, right.kind):
        return left, right
    if "NOCASE" in (left.kind, right.kind):
        left, right = comparable(
            name, *(replace(each, kind="TEXT") if each.kind == "NOCASE" else each for each in (left, right))
        )
        if left.kind != "TEXT" or right.kind != "TEXT":
            raise terms.mismatch(right if left.kind == "TEXT" else left, "text")
        return Term(LOWER.format(left.sql), "TEXT"), Term(LOWER.format(right.sql), "TEXT")
    is_known = left.form not in ("", terms.ROUGH) or left.kind in ("TEXT", "BLOB", "BOOLEAN")
    if (is_known and (left.kind, left.form) == (right.kind, right.form)) or terms.are_roughly_alike((left, right)):
        return left, right
    left, right = _beside_time(left, right), _beside_time(right, left)
    left, right = _with_affinity(name, left, right), _with_affinity(name, right, left)
    if left.kind in NUMBERS and right.kind in NUMBERS:
        return _beside_number(left, right), _beside_number(right, left)
    if _is_native(name, left, right) or _is_native("=", right, left):
        return left, right
    left, right = (
        each if each.kind == "ANY" else terms.real(each) if each.kind in ("NUMERIC", "MIXED") else terms.plain(each)
        for each in (left, right)
    )
    if left.kind != right.kind and ("ANY" not in (left.kind, right.kind) or "BLOB" in (left.kind, right.kind)):
        raise RefusalError(f"it compares {left.sql[:60]} with {right.sql[:60]}", "cast one to the type of the other")
    return left, right


def _beside_time(term: Term, other: Term) -> Term:
    """A rough form is enough beside a day, a text that ends before the seconds, or the moving clock."""
    is_short = len(other.string) < 19 if other.string else (other.kind, other.form) == ("DATE", terms.AS_TEXT)
    return replace(term, form=term.form.removeprefix(terms.ROUGH)) if is_short or "'now'" in other.sql else term


def _is_native(name: str, value: Term, other: Term) -> bool:
    """Return whether a literal can be read in the type of the value, which lets an index serve the comparison."""
    if value.form[:1] in ("", terms.ROUGH) or other.string is None:
        return False
    is_day_start = name in ("<", ">=") and value.kind == "TIMESTAMP" and is_spelled_in("DATE", terms.AS_TEXT, other.sql)
    return is_day_start or is_spelled_in(value.kind, value.form, other.sql)


def _with_affinity(name: str, term: Term, other: Term) -> Term:
    """Convert an operand as the type of the column on the other side demands."""
    if not other.has_affinity or other.kind == "BLOB":
        return term
    if other.form == terms.WORDS and (
        term.kind in (*NUMBERS, "ANY") or re.match(terms.WHOLE_NUMBER, term.string or "")
    ):
        raise RefusalError("SQLite compares a STRING column with numbers", "give the column the type TEXT")
    if other.kind == "TEXT":
        return terms.text(term) if not term.has_affinity and term.kind in (*NUMBERS, "ANY") else term
    if term.kind not in ("TEXT", "ANY") or (term.string is not None and not re.match(terms.WHOLE_NUMBER, term.string)):
        return term
    if other.kind in NUMBERS:
        if term.string is not None:
            return literal(term.string.strip().removeprefix("+"))
        is_number = f"{terms.cast(term, 'TEXT').within(JOINING)} ~ '{terms.WHOLE_NUMBER}'"
        return Term(f"CASE WHEN {is_number} THEN {terms.number(term).sql} ELSE {term.sql} END", "ANY")
    if other.kind == "ANY" and term.string is None:
        return term
    if other.kind != "ANY" and (name in ("=", "<>") or term.sql.startswith("strftime('%Y-")):
        return term
    raise RefusalError(f"SQLite can take {term.sql[:60]} for a number here", f"cast {other.sql[:60]} to TEXT")


def _beside_number(term: Term, other: Term) -> Term:
    if term.kind == "BOOLEAN":
        return term if other.sql in ("0", "1") else terms.number(term)
    if term.kind == "NUMERIC" and other.kind in ("REAL", "MIXED") and _bare(other) is other:
        return terms.real(term)
    return _bare(term)


def compare(name: str, left: Term, right: Term) -> Term:
    """Translate a comparison."""
    left, right = comparable("=" if name.startswith("IS") else name, left, right)
    return infix(left, name, right, "BOOLEAN", COMPARISON)


def between(value: Term, low: Term, high: Term) -> Term:
    """Translate BETWEEN."""
    (first, low), (second, high) = comparable(">=", value, low), comparable("<=", value, high)
    if first.sql == second.sql:
        return Term(f"{first.within(JOINING)} BETWEEN {low.within(JOINING)} AND {high.within(JOINING)}", *TEST)
    return infix(infix(first, ">=", low, *TEST), "AND", infix(second, "<=", high, *TEST), "BOOLEAN", AND)


def member(value: Term, items: list[Term]) -> Term:
    """Translate IN with a list, whose items have no affinity."""
    if value.kind != "NOCASE" and any(each.kind == "NOCASE" for each in items):
        raise RefusalError("an item of IN has a collation", "move COLLATE before the IN")
    pairs = [comparable("=", value, replace(each, has_affinity=False)) for each in items]
    if len({left.sql for left, _ in pairs}) == 1:
        return Term(f"{pairs[0][0].within(JOINING)} IN ({', '.join(right.sql for _, right in pairs)})", *TEST)
    return Term(" OR ".join(infix(left, "=", right, *TEST).sql for left, right in pairs), "BOOLEAN", terms.OR)


def like(value: Term, pattern: Term, escape: Term | None) -> Term:
    """Translate LIKE, which ignores the case of ASCII letters."""
    if escape and not re.fullmatch(r"[^A-Za-z%_]", escape.string or ""):
        raise RefusalError("its ESCAPE is not a literal, or is a letter or a wildcard", "use another character")
    value, pattern = (each if each.kind == "NOCASE" else terms.text(each) for each in (value, pattern))
    if pattern.string is None:
        value, pattern = (Term(LOWER.format(each.sql), "TEXT") for each in (value, pattern))
    elif re.search("[A-Za-z]", pattern.string):
        value, pattern = Term(LOWER.format(value.sql), "TEXT"), Term(pattern.sql.encode().lower().decode(), "TEXT")
    test = infix(value, "LIKE", pattern, *TEST)
    return replace(test, sql=f"{test.sql} ESCAPE {escape.sql}") if escape else test
