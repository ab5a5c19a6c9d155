"""The functions of SQLite whose meaning is known. Each argument is first converted as SQLite converts it."""

import re
from collections.abc import Callable
from copy import replace
from itertools import cycle

from argosy.sql.shell.foreign_dumps.sqlite import operators, terms
from argosy.sql.shell.foreign_dumps.sqlite.terms import AS_TEXT, JOINING, Term
from argosy.sql.shell.foreign_dumps.sqlite.tokens import RefusalError

# Argosy reads more formats than SQLite, for which any other text is NULL.
_CLOCK = r"(?:[01]\d|2[0-4]):[0-5]\d(?::[0-5]\d(?:\.\d+)?)? *(?:[Zz]|[+-](?:0\d|1[0-4]):[0-5]\d)?"
_DAY = r"\d{4}-(?:0[1-9]|1[0-2])-(?:0[1-9]|[12]\d|3[01])"
_TIME_TEXT = rf"^(?:{_DAY}[ T]*(?:{_CLOCK})?|{_CLOCK}|\d{{1,7}}(?:\.\d*)?) *$"
_TIME_LITERAL = f"(?={_DAY}){_TIME_TEXT}|(?i:now)$"
_MODIFIER = re.compile(
    r"[+-]?[0-9.]+ +(?:second|minute|hour|day|month|year)s?|[+-]?[0-9]{2}:[0-9:.]+|start of (?:day|month|year)"
    r"|weekday [0-6]|unixepoch|julianday|auto|localtime|utc",
    re.IGNORECASE,
)
_SPECIFIER = r"%(?:[-+0]?[0-9]*(?:d|(?:\.[0-9])?f)|s|%)"


def _bytes(term: Term) -> Term:
    return term if term.kind == "BLOB" else terms.text(term)


def _mathematical(term: Term) -> Term:
    """Unlike arithmetic, these functions take a text for NULL unless all of it is a number."""
    if term.kind in ("TEXT", "ANY"):
        return Term(f"CAST(regexp_substr({terms.text(term).sql}, '{terms.WHOLE_NUMBER}') AS REAL)", "REAL")
    return terms.real(term)


def _length(term: Term) -> Term:
    if not re.fullmatch("[1-9][0-9]*", term.sql):
        raise terms.mismatch(term, "a positive literal")
    return term


def _is_no_tie(value: Term, places: int) -> str:
    """SQLite rounds the binary value of a float, as Argosy's printf does, but it rounds a tie away from zero."""
    return f"abs({value.sql}) * {2 << places} % 2 <> 1"


def _element(term: Term) -> Term:
    if term.kind == "ANY" and "json_extract(" in term.sql:
        raise RefusalError("json_extract() can give either JSON or text", "use -> or ->>")
    return term if term.kind == "JSON" else terms.plain(term)


def _literal(pattern: str) -> Callable[[Term], Term]:
    def check(term: Term) -> Term:
        if term.string is None or not re.fullmatch(pattern, term.string, re.DOTALL):
            raise RefusalError(f"the format or path {term.sql[:60]} is not known", "use a simpler literal")
        return term

    return check


json_path = _literal(r'\$(?:\.\w+|\."[^"\\]*"|\[(?:#-)?[0-9]+\])*')
regexp = _literal(r"(?:[^\\]|\\[dsw\W])*")  # The application defines REGEXP, and libraries differ in other escapes.
_CONVERSIONS: dict[str, Callable[[Term], Term]] = {
    "t": terms.text, "i": terms.integer, "r": terms.real, "b": _bytes, "v": terms.plain, "e": _element, "p": json_path,
    "m": _mathematical, "l": _length, "-": lambda term: terms.unified([term])[0][0],
}  # fmt: skip
# The conversions of the arguments, which repeat, the kind of the result, and the template if the call is not kept.
_PLAIN = {
    "trim ltrim rtrim group_concat string_agg concat concat_ws": ("t", "TEXT", ""),
    "lower": ("t", "TEXT", operators.LOWER),
    "upper": ("t", "TEXT", operators.UPPER),
    "substr substring": ("tii", "TEXT", ""),
    "instr unicode": ("t", "INTEGER", ""),
    "length octet_length": ("b", "INTEGER", ""),
    "hex": ("b", "TEXT", "coalesce(hex({}), '')"),
    "char": ("i", "TEXT", ""),
    "typeof quote": ("v", "TEXT", ""),
    "randomblob zeroblob": ("l", "BLOB", ""),
    "random": ("", "INTEGER", "CAST((random() - 0.5) * 1.8e19 AS INTEGER)"),
    "avg total percent_rank cume_dist": ("r", "REAL", ""),
    "sqrt exp ln log log2 log10 pow power mod pi radians degrees": ("m", "REAL", ""),
    "sin cos tan asin acos atan atan2 sinh cosh tanh": ("m", "REAL", ""),
    "count": ("-", "INTEGER", ""),
    "row_number rank dense_rank ntile": ("i", "INTEGER", ""),
    "json": ("t", "JSON", ""),
    "json_valid": ("t", "BOOLEAN", ""),
    "json_extract": ("tp", "ANY", ""),
    "json_type": ("tp", "TEXT", ""),
    "json_array_length": ("tp", "INTEGER", ""),
    "json_array json_group_array json_quote": ("e", "JSON", ""),
    "json_object json_group_object": ("te", "JSON", ""),
}
_SIGNATURES = {name: signature for names, signature in _PLAIN.items() for name in names.split()}
TIMES = {"date": "DATE", "time": "TIME", "datetime": "TIMESTAMP", "julianday": "REAL", "unixepoch": "INTEGER"}


def call(name: str, args: list[Term], spelling: tuple[str, str, str] = ("", "", "")) -> Term:
    """Translate a call. `spelling` has its DISTINCT, its ORDER BY, and what follows its brackets."""

    def spell(*values: Term) -> str:
        return f"{name}({spelling[0]}{', '.join(each.sql for each in values)}{spelling[1]}){spelling[2]}"

    if name in _SIGNATURES and len(args) >= _SIGNATURES[name][2].count("{}"):
        letters, kind, template = _SIGNATURES[name]
        values = [_CONVERSIONS[letter](each) for letter, each in zip(cycle(letters), args, strict=False)]
        sql = template.format(*(each.sql for each in values)) if template else spell(*values)
        return Term(sql, kind, form=AS_TEXT * (kind == "JSON"))
    if name in TIMES:
        values = _moment(args)
        if name in ("time", "datetime") and len(values) == 1 and values[0].string != "now":
            values.append(Term("'+0 seconds'", "TEXT"))  # Argosy would keep a fraction otherwise.
        return Term(spell(*values), TIMES[name], form=AS_TEXT * (name in ("date", "time", "datetime")))
    match name, args:
        case "strftime", [pattern, *rest]:
            return Term(spell(_literal(r"(?:[^%]|%[YmdeHIMSfpFTRjwuUWVGs%])*")(pattern), *_moment(rest)), "TEXT")
        case "min" | "max", [_, *_]:
            values, result = terms.unified(args)
            return replace(result, sql=spell(*values))
        case "first_value" | "last_value" | "nth_value" | "lag" | "lead", [value, *rest]:
            (value, *default), result = terms.unified([value, *rest[1:]])
            return replace(result, sql=spell(value, *map(terms.integer, rest[:1]), *default))
        case "ceil" | "ceiling" | "floor" | "trunc", [value] if value.kind == "ANY":
            return Term(spell(_mathematical(value)), "MIXED")
        case "sum" | "abs" | "ceil" | "ceiling" | "floor" | "trunc", [value] if value.kind in (*terms.NUMBERS, "ANY"):
            number = terms.number(value)
            if number.kind in ("INTEGER", "REAL"):
                return Term(spell(number), number.kind)
            whole = terms.whole(value)
            if whole and name == "sum":
                whole = f"bool_and({value.within(JOINING)} IS NULL OR {whole}){spelling[2]}"
            return Term(spell(terms.real(number)), "MIXED", whole=whole)
    return _scalar(name, args)


def _scalar(name: str, args: list[Term]) -> Term:
    match name, args:
        case "coalesce" | "ifnull", [*first, _]:
            return terms.choice([f"{each.within(JOINING)} IS NOT NULL" for each in first], args, name + "({})")
        case "iif", [test, *values] if len(values) == 2:
            return terms.choice([terms.condition(test).sql], values)
        case "nullif", [value, other]:
            left, right = operators.comparable("=", *(replace(each, has_affinity=False) for each in (value, other)))
            if left.sql != value.sql or value.kind == "NULL":
                return terms.choice([operators.infix(left, "=", right, *operators.TEST).sql], [terms.NULL, value])
            return replace(terms.unified([value])[1], sql=f"nullif({left.sql}, {right.sql})", whole=value.whole)
        case "replace", [_, _, _]:
            value, old, new = map(terms.text, args)
            replaced = Term(f"replace({value.sql}, {old.sql}, {new.sql})", "TEXT")
            return replaced if old.string else terms.choice([f"{old.within(JOINING)} = ''"], [value, replaced])
        case "sign", [value] if value.kind in terms.NUMBERS:
            return Term(f"CAST(sign({terms.number(value).sql}) AS INTEGER)", "INTEGER")
        case "round", [value, *rest] if len(rest) < 2:
            value, places = terms.real(value), terms.integer(rest[0]).sql if rest else "0"
            if not re.fullmatch("[1-9]", places):
                return Term(f"round({value.sql}, {places if places.isdigit() else f'max({places}, 0)'})", "REAL")
            printed = Term(f"CAST(printf('%.{places}f', {value.sql}) AS REAL)", "REAL")
            return terms.choice(
                [_is_no_tie(value, int(places))], [printed, Term(f"round({value.sql}, {places})", "REAL")]
            )
        case "printf" | "format", [pattern, *rest]:
            found = re.findall(_SPECIFIER, _literal(rf"(?:[^%]|{_SPECIFIER})*")(pattern).sql)
            if len(specifiers := [each for each in found if each != "%%"]) == len(rest):
                return Term(f"printf({', '.join((pattern.sql, *map(_printed, specifiers, rest)))})", "TEXT")
    raise RefusalError(f"this call of {name[:60]}() is not known to give the same result", "use another function")


def _printed(specifier: str, term: Term) -> str:
    """Convert an argument of printf."""
    if specifier[-1] != "f":
        return (
            f"coalesce({terms.text(term).sql}, '')" if specifier == "%s" else f"coalesce({terms.integer(term).sql}, 0)"
        )
    value, places = terms.real(term), int(specifier[-2]) if "." in specifier else 6
    return f"CASE WHEN {_is_no_tie(value, places)} THEN {value.sql} ELSE coalesce(round({value.sql}, {places}), 0) END"


def _moment(args: list[Term]) -> list[Term]:
    """Convert a time value and its modifiers."""
    value, *modifiers = args or [Term("'now'", "TEXT")]
    for each in modifiers:
        if each.string is not None and not _MODIFIER.fullmatch(each.string):
            raise RefusalError(f"the modifier {each.sql[:60]} is not known", "remove it")
    if value.kind in terms.NUMBERS or (modifiers and modifiers[0].string in ("unixepoch", "julianday")):
        value = terms.number(value)
    elif value.kind not in ("DATE", "TIMESTAMP", "TIMESTAMPTZ") and not re.match(_TIME_LITERAL, value.string or ""):
        value = Term(f"regexp_substr({terms.text(value).sql}, '{_TIME_TEXT}')", "TEXT")
    return [value, *map(terms.text, modifiers)]
