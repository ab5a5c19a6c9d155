"""Printing of a stored expression's syntax tree in PostgreSQL's spelling.

PostgreSQL prints an expression after resolving its types, so literals get a type and implicit casts show, as in
`((name)::text <> ''::text)`. The binder supplies the types, and the rules here add the casts for the common operators.
"""

from collections.abc import Callable, Sequence
from datetime import UTC

from argosy.sql.base.datatypes.builtin.enums import enum_of
from argosy.sql.base.datatypes.pg_types import text_decoder
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.lexical import quote_text
from argosy.sql.base.rows import Value
from argosy.sql.base.system.names import parse_name, quote_name
from argosy.sql.base.system.qualified import stored_name
from argosy.sql.base.system.relations import find_system_relation
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.functions.pg_library.overloads import UNKNOWN, best_overloads
from argosy.sql.parser import ast
from argosy.sql.planner.binder import Binder
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.system.printing.fragments import (
    AND,
    ATOM,
    CALL,
    NOT,
    OR,
    PLAIN,
    QUANTIFIED,
    TEST,
    Fragment,
    Style,
    operand,
)
from argosy.sql.system.type_names import OIDS, array_oid, element_oid, find_type, format_type, type_key

BOOL, TEXT, VARCHAR, BPCHAR, REGCLASS = (OIDS[each] for each in ("bool", "text", "varchar", "bpchar", "regclass"))
NUMBERS = INT2, INT4, INT8, NUMERIC, FLOAT4, FLOAT8 = tuple(
    OIDS[each] for each in ("int2", "int4", "int8", "numeric", "float4", "float8")
)
JSONB = OIDS["jsonb"]
CONCATENATED = (JSONB, OIDS["tsvector"], OIDS["tsquery"])  # `||` does not convert these to text.
MOMENTS = (OIDS["timestamp"], OIDS["timestamptz"], OIDS["time"])
COMPARISONS = ("=", "<>", "<", "<=", ">", ">=", "IS DISTINCT FROM")
SYMBOLS = {"like": "~~", "ilike": "~~*", "distinct_from": "IS DISTINCT FROM"}
TEXT_OPERATORS = ("~~", "~~*", "!~~", "!~~*", "~", "~*", "!~", "!~*", "->", "->>", "?")
TESTS = {"is_null": "NULL", "is_true": "TRUE", "is_false": "FALSE"}
KEYWORDS = (
    "current_date", "current_time", "current_timestamp", "localtime", "localtimestamp", "current_user", "current_role",
    "session_user", "user", "current_catalog",
)  # fmt: skip
TRIMS = {"btrim": "BOTH", "ltrim": "LEADING", "rtrim": "TRAILING"}


class UnprintableError(Exception):
    """The signal that an expression has a part for which there is no rule."""


def constant_text(value: Value, type_oid: int, modifier: int = -1, style: Style = PLAIN) -> str:
    """Return a typed constant. It needs no cast if its spelling alone gives it this type."""
    name = format_type(type_oid, modifier)
    if value is None:
        return f"NULL::{name}"
    if type_oid == BOOL:
        return "true" if value else "false"
    text = style.encoder(find_type(type_oid).info)(value)
    is_bare = text[:1].isdigit() and (type_oid == INT4 or (type_oid == NUMERIC and "." in text and modifier < 0))
    return text if is_bare else f"{quote_text(text)}::{name}"


def relation_literal(schema: str, name: str, style: Style) -> str:
    """Return a constant of type regclass."""
    is_system = find_system_relation(schema, name) is not None
    return f"{quote_text((quote_name if is_system else style.spell)(stored_name(schema, name)))}::regclass"


def number_oid(value: Value) -> int:
    """Return the type that PostgreSQL gives to a number's literal."""
    return NUMERIC if not isinstance(value, int) else INT4 if -(1 << 31) <= value < 1 << 31 else INT8


class ExpressionPrinter:
    """A printer for the expressions of one table. `source` is the text to which the locations of nodes refer."""

    def __init__(self, binder: Binder, source: str, style: Style) -> None:
        self._binder = binder
        self._source = source
        self._style, self._pretty = style, style.pretty

    def print(self, node: ast.Expression, target_oid: int = TEXT) -> Fragment:
        """Print a whole expression. An untyped literal gets the type `target_oid`."""
        fragment = self._node(node)
        return fragment if fragment.literal is None else self._coerce(fragment, target_oid)

    def _node(self, node: ast.Expression) -> Fragment:
        match node:
            case ast.Constant(None):
                return Fragment("NULL", ATOM, 0)
            case ast.Constant(str(text), Type.TEXT | Type.UNKNOWN):
                return Fragment(f"{quote_text(text)}::text", ATOM, TEXT, text)
            case ast.Constant(value, sql_type):
                is_number = sql_type in (Type.INTEGER, Type.NUMERIC, Type.EXACT_REAL)
                oid = number_oid(value) if is_number else type_key(TypeInfo(sql_type))[0]
                return Fragment(constant_text(value, oid, style=self._style), ATOM, oid)
            case ast.Column(_, name):
                is_keyword = name in KEYWORDS and self._binder.scope.try_resolve(node) is None
                return Fragment(name.upper() if is_keyword else quote_name(name), ATOM, self._type_of(node))
            case ast.Cast() if enum_of(node):
                return self._coerce(self._node(node.argument), self._type_of(node))
            case ast.Cast():
                return self._coerce(self._node(node.argument), *type_key(node))
            case ast.Call(name) if name != ast.CHAIN:
                form = _FORMS.get(name.rpartition(" ")[2])
                is_operator = name in SYMBOLS or not (name[0].isalpha() or name[0] == "_")
                return (form or (ExpressionPrinter._operator if is_operator else ExpressionPrinter._call))(self, node)
        raise UnprintableError

    def _type_of(self, node: ast.Expression) -> int:
        try:
            bound = self._binder.bind(node)
        except SqlError:
            return 0
        return type_key(bound, self._style.qualified)[0]

    def _group(self, text: str, kind: str, type_oid: int = BOOL) -> Fragment:
        return Fragment(text if self._pretty else f"({text})", kind, type_oid)

    # -- Casts -------------------------------------------------------------------------------------------------------

    def _coerce(self, value: Fragment, type_oid: int, modifier: int = -1) -> Fragment:
        """Return the value with a cast, unless it has that type or one of the two types is unknown."""
        if not type_oid:
            return value
        if value.text == "NULL":
            return Fragment(constant_text(None, type_oid, modifier), ATOM, type_oid)
        if value.literal is not None and type_oid == REGCLASS:
            return Fragment(relation_literal(*parse_name(value.literal), self._style), ATOM, type_oid)
        if value.literal is not None:
            return Fragment(_literal_text(value.literal, type_oid, modifier, self._style), ATOM, type_oid)
        if value.type_oid == type_oid and modifier < 0:
            return value
        inner = operand(value, CALL, True) if self._pretty else f"({value.text})"
        return Fragment(f"{inner}::{format_type(type_oid, modifier)}", ATOM, type_oid)

    def _as_text(self, value: Fragment) -> Fragment:
        return self._coerce(value, TEXT) if value.type_oid == VARCHAR else value

    def _json_path(self, value: Fragment) -> Fragment:
        """Restore the cast to jsonpath, which the parser has removed."""
        text = f"({value.text})" if value.literal is None else quote_text(value.literal)
        return Fragment(f"{text}::jsonpath", ATOM, 0)

    def _typed_literals(self, name: str, values: list[Fragment]) -> list[Fragment]:
        """Give the untyped literals among the arguments the types that the function or the operator expects."""
        actual = tuple(
            find_type(each.type_oid) if each.literal is None and each.type_oid else UNKNOWN for each in values
        )
        candidates = best_overloads(name, rules_of(Dialect.POSTGRES).functions.overloads.get(name, ()), actual)
        if len(candidates) != 1:
            return values
        ((_, expected),) = candidates
        return [
            self._coerce(each, kind.oid) if each.literal is not None and kind.type and kind.oid != TEXT else each
            for each, kind in zip(values, expected, strict=True)
        ]

    def _unify(self, values: Sequence[Fragment]) -> tuple[list[Fragment], int]:
        """Cast values to their common type, as CASE and ARRAY do."""
        types = [each.type_oid for each in values if each.literal is None and each.type_oid]
        numbers = [each for each in NUMBERS if each in types]
        common = numbers[-1] if numbers else TEXT if TEXT in types or not types else types[0]
        return [self._coerce(each, common) for each in values], common

    def _operands(self, symbol: str, left: Fragment, right: Fragment) -> tuple[Fragment, Fragment]:
        left, right = self._as_text(left), self._as_text(right)
        if symbol in TEXT_OPERATORS:
            return left, right
        if symbol == "@@" and left.type_oid != JSONB:
            left, right = self._typed_literals(symbol, [left, right])
            return left, right
        if symbol in ("@?", "@@"):
            return self._coerce(left, JSONB), self._json_path(right)
        left, right = self._meet(symbol, left, right), self._meet(symbol, right, left)
        types = {left.type_oid, right.type_oid}
        if len(types) == 2 and types.issubset(NUMBERS) and not types.issubset((INT2, INT4, INT8)):
            common = NUMERIC if types.isdisjoint((FLOAT4, FLOAT8)) else FLOAT8
            left, right = (each if each.type_oid == FLOAT4 else self._coerce(each, common) for each in (left, right))
        return left, right

    def _meet(self, symbol: str, value: Fragment, other: Fragment) -> Fragment:
        """Give an untyped literal the type that it takes beside the other operand."""
        if value.literal is None or other.literal is not None:
            return value
        if symbol in ("#>", "#>>", "?|", "?&"):
            return self._coerce(value, array_oid(TEXT))
        if symbol in ("+", "-") and other.type_oid in MOMENTS:
            return self._coerce(value, OIDS["interval"])
        is_joined = symbol == "||" and other.type_oid not in CONCATENATED and not element_oid(other.type_oid)
        return value if is_joined else self._coerce(value, other.type_oid)

    # -- Operators ---------------------------------------------------------------------------------------------------

    def _operator(self, node: ast.Call, prefix: str = "") -> Fragment:
        symbol, values = prefix + SYMBOLS.get(node.name, node.name), [self._node(each) for each in node.arguments]
        if len(values) == 1:
            symbol = "-" if node.name == "neg" else symbol
            return self._group(f"{symbol} {operand(values[0], TEST, self._pretty)}", TEST + symbol, values[0].type_oid)
        if len(values) == 3:  # This is LIKE with ESCAPE in Argosy's dialect.
            values[1] = Fragment(f"like_escape({values[1].text}, {values[2].text})", CALL, TEXT)
        return self._binary(symbol, values[0], values[1], self._type_of(node))

    def _binary(self, symbol: str, left: Fragment, right: Fragment, type_oid: int) -> Fragment:
        left, right = self._operands(symbol, left, right)
        text = f"{operand(left, symbol, self._pretty, True)} {symbol} {operand(right, symbol, self._pretty)}"
        return self._group(text, symbol, type_oid)

    def _logical(self, node: ast.Call) -> Fragment:
        kind = AND if node.name == "and" else OR
        parts = (operand(self.print(each, BOOL), kind, self._pretty) for each in node.arguments)
        return self._group(f" {kind} ".join(parts), kind)

    def _not(self, node: ast.Call) -> Fragment:
        match node.arguments[0]:
            case ast.Call(name) as inner if name in TESTS:
                return self._test(inner, "NOT ")
            case ast.Call("in") as inner:
                return self._in(inner, "<>")
            case ast.Call("like" | "ilike") as inner:
                return self._operator(inner, "!")
            case ast.Call("and", (ast.Call(">=", (value, low)), ast.Call("<=", (same, high)))) if value is same:
                return self._logical(ast.Call("or", (ast.Call("<", (value, low)), ast.Call(">", (value, high)))))
        return self._group(f"NOT {operand(self.print(node.arguments[0], BOOL), NOT, self._pretty)}", NOT)

    def _test(self, node: ast.Call, negation: str = "") -> Fragment:
        value = operand(self._node(node.arguments[0]), TEST, self._pretty)
        return self._group(f"{value} IS {negation}{TESTS[node.name]}", TEST)

    def _in(self, node: ast.Call, symbol: str = "=") -> Fragment:
        value, *items = map(self._node, node.arguments)
        if len(items) == 1:
            return self._binary(symbol, value, items[0], BOOL)
        (_, *items), common = self._unify([value, *items])
        array = Fragment(f"ARRAY[{', '.join(each.text for each in items)}]", ATOM, array_oid(common))
        if value.type_oid in (INT2, INT4, INT8) and common in (NUMERIC, FLOAT8):
            value = self._coerce(value, common)
        return self._quantify(value, symbol, "ANY" if symbol == "=" else "ALL", array)

    def _quantified(self, node: ast.Call) -> Fragment:
        symbol, _, word = node.name.rpartition(" ")
        value, array = map(self._node, node.arguments)
        return self._quantify(value, SYMBOLS.get(symbol, symbol), word.upper(), array)

    def _quantify(self, value: Fragment, symbol: str, word: str, array: Fragment) -> Fragment:
        value = self._as_text(value)
        if array.literal is not None or array.type_oid == array_oid(VARCHAR):
            array = self._coerce(array, array_oid(value.type_oid))
        return self._group(f"{operand(value, QUANTIFIED, self._pretty)} {symbol} {word} ({array.text})", QUANTIFIED)

    # -- Functions and constructs that look like them ----------------------------------------------------------------

    def _call(self, node: ast.Call) -> Fragment:
        if node.name in self._style.routines or SEPARATOR in node.name:  # The types of its parameters are not known.
            raise UnprintableError
        name, values = node.name, [self._as_text(self._node(each)) for each in node.arguments]
        written = self._source[node.location :].lower() if node.location >= 0 else ""
        keyword = next((each for each in (name, *KEYWORDS) if each in KEYWORDS and written.startswith(each)), None)
        if keyword is not None or name in KEYWORDS:
            places = "".join(f"({each.text})" for each in values)
            return Fragment((keyword or name).upper() + places, CALL, self._type_of(node))
        if name in ("nextval", "currval", "setval") and values:
            values[0] = self._coerce(values[0], REGCLASS)
        if name.startswith("jsonb_path_") and len(values) > 1:
            typed = [self._coerce(*each) for each in zip(values, (JSONB, 0, JSONB, BOOL), strict=False)]
            values = [typed[0], self._json_path(typed[1]), *typed[2:]]
        if node.dialect is Dialect.POSTGRES:
            values = self._typed_literals(name, values)
        texts = [each.text for each in values]
        if name == "extract" and values[0].literal is not None:
            text = f"EXTRACT({values[0].literal} FROM {texts[1]})"
        elif name in TRIMS and written.startswith("trim"):
            text = f"TRIM({' '.join([TRIMS[name], *texts[1:], 'FROM', texts[0]])})"
        elif name == "timezone" and len(texts) == 2 and not written.startswith(name):
            text = f"({operand(values[1], TEST, self._pretty)} AT TIME ZONE {texts[0]})"
        else:
            text = f"{quote_name(name)}({', '.join(texts)})"
        return Fragment(text, CALL, self._type_of(node))

    def _choice(self, node: ast.Call) -> Fragment:
        values, common = self._unify([self._node(each) for each in node.arguments])
        name = "COALESCE" if node.name == "ifnull" else node.name.upper()
        return Fragment(f"{name}({', '.join(each.text for each in values)})", CALL, common)

    def _nullif(self, node: ast.Call) -> Fragment:
        left, right = self._operands("=", *map(self._node, node.arguments))
        return Fragment(f"NULLIF({left.text}, {right.text})", CALL, left.type_oid)

    def _array(self, node: ast.Call) -> Fragment:
        values, common = self._unify([self._node(each) for each in node.arguments])
        return Fragment(f"ARRAY[{', '.join(each.text for each in values)}]", ATOM, array_oid(common) if values else 0)

    def _subscript(self, node: ast.Call) -> Fragment:
        array, *indexes = (self._node(each).text for each in node.arguments)
        array = array if isinstance(node.arguments[0], ast.Column) else f"({array})"
        if node.name == "slice":
            bounds = ["" if each == "true" else each for each in indexes]
            indexes = [f"{low}:{high}" for low, high in zip(bounds[::2], bounds[1::2], strict=True)]
        return Fragment(array + "".join(f"[{each}]" for each in indexes), ATOM, self._type_of(node))

    def _case(self, node: ast.Call) -> Fragment:
        conditions = [self.print(each, BOOL).text for each in node.arguments[:-1:2]]
        values, common = self._unify([self._node(each) for each in (*node.arguments[1::2], node.arguments[-1])])
        lines = [f"WHEN {condition} THEN {value.text}" for condition, value in zip(conditions, values, strict=False)]
        body = "".join("\n    " + each.replace("\nCASE", "\n    CASE") for each in (*lines, f"ELSE {values[-1].text}"))
        return Fragment(f"\nCASE{body}\nEND", ATOM, common)


def _literal_text(text: str, type_oid: int, modifier: int, style: Style) -> str:
    """Return a quoted literal as a constant of a type, in the standard spelling of its value."""
    written = f"{quote_text(text)}::{format_type(type_oid, modifier)}"
    if format_type(type_oid, -1).startswith("reg") or type_oid == BPCHAR:
        return written
    try:
        return constant_text(text_decoder(find_type(type_oid).info, UTC)(text), type_oid, modifier, style)
    except SqlError:
        return written


_FORMS: dict[str, Callable[[ExpressionPrinter, ast.Call], Fragment]] = {
    **dict.fromkeys(("and", "or"), ExpressionPrinter._logical),
    **dict.fromkeys(TESTS, ExpressionPrinter._test),
    **dict.fromkeys(("any", "all"), ExpressionPrinter._quantified),
    **dict.fromkeys(("coalesce", "ifnull", "greatest", "least"), ExpressionPrinter._choice),
    **dict.fromkeys(("subscript", "slice"), ExpressionPrinter._subscript),
    "not": ExpressionPrinter._not,
    "neg": ExpressionPrinter._operator,
    "in": ExpressionPrinter._in,
    "nullif": ExpressionPrinter._nullif,
    "array": ExpressionPrinter._array,
    "case": ExpressionPrinter._case,
}
