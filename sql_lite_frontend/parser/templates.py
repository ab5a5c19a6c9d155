"""Templates: statements with parameters in place of literals, which all texts that differ only in those share.

A literal is *lifted* only where its value cannot change the meaning of the rest: as the value for a column in INSERT or
SET, or in a comparison with a column in WHERE. The others are *fixed*, and part of the template. The parser reads one
text of each template. A further text differs from that only by tokens of the same kind, so it needs no parsing.

An INSERT that ends with rows of literals has one template for any number of rows and any kinds of literals.
"""

import re
from collections.abc import Callable, Container, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from enum import Enum, auto
from functools import cached_property
from itertools import chain
from typing import Final, TypeIs

from argosy.sql.base.cache import StatementCache
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import LONG_STATEMENT_CHARS, STATEMENT_CACHE_SIZE, check_text
from argosy.sql.base.pausing import paced
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.literals import LITERAL_TYPES, literal_type, read_literal, split_literals, split_rows
from argosy.sql.parser.parameters import CachedStatement, ParameterSpec
from argosy.sql.parser.utility.trees import rewrite
lazy from argosy.sql.parser.query.lowering import NEGATED

LIST_ITEMS_MAX = 16  # A longer IN list is faster as a set of constants.
RECENT_CHARS_MAX = 128 << 10
SHARED_USES_MAX = 64  # A recent text that comes more often than this is worth a plan of its own.
MARK: Final = "\0"  # It stands for a lifted literal in the text of a template, which therefore is that of no statement.

_STATEMENT = re.compile(r"\s*+(?:SELECT|INSERT|UPDATE|DELETE)\b", re.IGNORECASE)
Parse = Callable[[str], CachedStatement]


class Lifted:
    """A text as a template, and the values of its lifted literals. Only an INSERT can have several `rows` of them.

    A template without `param_types` is an INSERT of one row of parameters, which take the types of their columns.
    """

    def __init__(self, text: str, template: CachedStatement, rows: Rows, parse: Parse) -> None:
        self.text, self.template, self.rows = text, template, rows
        self.uses = 1
        self._parse = parse

    @cached_property
    def written(self) -> CachedStatement:
        """The statement with its literals."""
        return self._parse(self.text)

    def as_statement(self) -> CachedStatement:
        """Return the statement for a session. It has no parameters, and its tree only shows its kind."""
        template = self.template
        return CachedStatement(self.text, template.statement, _NO_PARAMETERS, template.dialect, (), True, lifted=self)


_NO_PARAMETERS: Final = ParameterSpec(0, {})


class _Lack(Enum):
    """The reason why the cache has no template for a shape of text. Its fourth state is the template itself."""

    UNSEEN = auto()
    SEEN_ONCE = auto()  # A template is planned for any values, which pays off only if it is used again.
    IMPOSSIBLE = auto()


class Templates:
    """The templates of one dialect. `parse` returns the statement that is a whole text, or raises SqlError."""

    def __init__(self, dialect: Dialect, parse: Parse) -> None:
        self._dialect, self._parse = dialect, parse
        self._templates = StatementCache()  # a template or a `_Lack`, by text and kinds of literals
        self._fixed = StatementCache()  # the positions of the fixed literals, by the key that has none of them
        self._recent: dict[str, CachedStatement] = {}
        self._recent_chars = 0

    def lift(self, text: str) -> CachedStatement | None:
        """Return a text as a statement that is `lifted`, or None if it should run as it is written."""
        parsed = self._recent.get(text)
        if parsed is not None and parsed.lifted is not None:
            parsed.lifted.uses += 1
            return parsed if parsed.lifted.uses <= SHARED_USES_MAX else None
        if lifted := self.lift_rows(text) or self._lift_conditions(text):
            self._recent_chars += len(text)
            if len(self._recent) >= STATEMENT_CACHE_SIZE or self._recent_chars > RECENT_CHARS_MAX:
                self._recent, self._recent_chars = {}, len(text)
            parsed = self._recent[text] = lifted.as_statement()
        return parsed

    def lift_rows(self, text: str) -> Lifted | None:
        """Return the template and the rows of an INSERT that ends with rows of literals, and otherwise None."""
        try:
            check_text(text)
            found = split_rows(_without_end(text), self._dialect)
            if found is None or MARK in text:
                return None
        except SqlError:
            return None
        head, rows = found
        key = head + MARK * len(rows[0])
        if (template := self._templates.get(key, _Lack.UNSEEN)) is _Lack.UNSEEN:
            template = _Lack.IMPOSSIBLE
            with suppress(SqlError):
                template = _insert_template(self._parse(f"{head}NULL)"), key, len(rows[0])) or template
            self._templates.add(key, template, key, STATEMENT_CACHE_SIZE)
        return Lifted(text, template, rows, self._parse) if isinstance(template, CachedStatement) else None

    def _lift_conditions(self, text: str) -> Lifted | None:
        if len(text) > LONG_STATEMENT_CHARS or not _STATEMENT.match(text) or MARK in text:
            return None
        parts, literals = split_literals(_without_end(text)) or ((), ())
        if not literals:
            return None
        try:
            check_text(text)
            values = [read_literal(each, self._dialect) for each in literals]
        except SqlError:
            return None
        shape = MARK.join(parts), tuple(map(_kind, literals, values))
        fixed: frozenset[int] = self._fixed.get(shape, frozenset())
        key = (_template_text(parts, literals, fixed), shape[1]) if fixed else shape
        template: CachedStatement | _Lack = self._templates.get(key, _Lack.UNSEEN)
        if template is _Lack.UNSEEN:
            self._templates.add(key, _Lack.SEEN_ONCE, text, STATEMENT_CACHE_SIZE)
        elif template is _Lack.SEEN_ONCE:
            template, fixed = self._build(text, parts, literals, values) or (_Lack.IMPOSSIBLE, fixed)
            self._fixed.add(shape, fixed, text, STATEMENT_CACHE_SIZE)
            self._templates.add(
                (_template_text(parts, literals, fixed), shape[1]), template, text, STATEMENT_CACHE_SIZE
            )
        if not isinstance(template, CachedStatement):
            return None
        row = [each for position, each in enumerate(values) if position not in fixed] if fixed else values
        return Lifted(text, template, [tuple(row)], self._parse)

    def _build(
        self, text: str, parts: Sequence[str], literals: Sequence[str], values: Sequence[Value]
    ) -> tuple[CachedStatement, frozenset[int]] | None:
        """Parse a text, and return its template and the positions of its fixed literals."""
        try:
            written = self._parse(text)
            constants = set() if written.param_spec.count else set(_liftable(written.statement, self._dialect))
            parameters: dict[ast.Constant, ast.LiftedLiteral] = {}
            fixed = set(range(len(literals)))
            for position, constant in _constants(parts, literals, values, self._dialect):
                if constant in constants:
                    parameters[constant] = ast.LiftedLiteral(len(parameters), constant.location)
                    fixed.remove(position)
            statement = rewrite(written.statement, lambda each: parameters.get(each) if _is_constant(each) else None)
        except SqlError, RecursionError:
            return None
        types = tuple(literal_type(each.value, self._dialect) for each in parameters)
        text, spec = _template_text(parts, literals, fixed), ParameterSpec(len(types), {})
        template = replace(written, text=text, statement=statement, param_spec=spec, param_types=types)
        return (template, frozenset(fixed)) if parameters else None


def lift_parsed(written: CachedStatement) -> Lifted | None:
    """Like `Templates.lift_rows`, for a statement that has been parsed with others of a script."""
    insert, types = written.statement, LITERAL_TYPES[written.dialect]
    if type(insert) is not ast.Insert or len(widths := set(map(len, insert.rows))) != 1 or 0 in widths:
        return None
    rows = Rows()
    for cells in paced(insert.rows):
        row = [each.value for each in cells if _is_constant(each) and types.get(type(each.value)) is each.type]
        if len(row) != len(cells):
            return None
        rows.append(tuple(row))
    first = replace(written, statement=replace(insert, rows=((insert.rows[0][0],),)), is_verbatim=False)
    template = _insert_template(first, MARK, len(rows[0]))
    return None if template is None else Lifted(written.text, template, rows, lambda _: written)


def _insert_template(first: CachedStatement, text: str, width: int) -> CachedStatement | None:
    """Return the template for rows of this width, given the statement up to its first value."""
    insert = first.statement
    if type(insert) is not ast.Insert or list(map(len, insert.rows)) != [1] or insert.conflict or insert.returning:
        return None
    statement = replace(insert, rows=(tuple(map(ast.Parameter, range(width))),))
    return replace(first, text=text, statement=statement, param_spec=ParameterSpec(width, {}), param_types=None)


def _without_end(text: str) -> str:
    return text.rstrip("; \t\r\n")


def _is_constant(part: object) -> TypeIs[ast.Constant]:
    return type(part) is ast.Constant


def _kind(literal: str, value: Value) -> tuple[type, bool, bool]:
    """Return what determines the type of a literal, and whether it has a sign, which can join an operator before it."""
    return type(value), type(value) is int and -(1 << 31) <= value < 1 << 31, literal[0] == "-"


def _template_text(parts: Sequence[str], literals: Sequence[str], fixed: Container[int]) -> str:
    kept = [each if position in fixed else MARK for position, each in enumerate(literals)]
    return "".join(chain.from_iterable(zip(parts, (*kept, ""), strict=True)))


def _constants(
    parts: Sequence[str], literals: Sequence[str], values: Sequence[Value], dialect: Dialect
) -> Iterator[tuple[int, ast.Constant]]:
    """Yield the position of each literal, and the node that the parser has made if it has read the literal alike."""
    location, follows_minus = 0, False
    for position, (part, literal, value) in enumerate(zip(parts, literals, values, strict=False)):
        location += len(part)
        has_sign = literal[0] == "-"
        # A zero does not show whether it was negated. Signs, brackets and comments can stand between it and its minus.
        follows_minus = follows_minus or "-" in part or "-" in literal
        if value != 0 or not follows_minus:
            info = literal_type(value, dialect)
            start = location + (has_sign and dialect is Dialect.ARGOSY)  # That parser points to the digits.
            yield position, ast.Constant(value, info.type, start, info.declared)
        location += len(literal)


def _liftable(statement: object, dialect: Dialect) -> Iterator[ast.Constant]:
    """Yield the literals that can be parameters."""
    values: list[ast.Expression] = []
    if isinstance(statement, ast.Insert):
        values += chain.from_iterable(statement.rows)
    if isinstance(statement, ast.Update):
        for _, value in statement.assignments:
            if isinstance(value, ast.Call) and value.name in ("+", "-"):
                # In Argosy's dialect, the value of a text chooses among the operators for dates.
                values += [each for each in _beside_column(value) if getattr(each, "type", None) is not Type.TEXT]
            else:
                values.append(value)
    if isinstance(statement, (ast.Select, ast.Update, ast.Delete)):
        values += _in_condition(statement.where)
    for each in values:
        is_cast = dialect is Dialect.POSTGRES and isinstance(each, ast.Cast) and each.location > each.argument.location
        literal = each.argument if isinstance(each, ast.Cast) and is_cast else each  # as in `literal::type`
        if _is_constant(literal):
            yield literal


def _in_condition(node: ast.Expression | None) -> Iterator[ast.Expression]:
    if not isinstance(node, ast.Call):
        return
    if node.name in ("and", "or", "not"):
        for each in node.arguments:
            yield from _in_condition(each)
    elif node.name in NEGATED or (node.name == "in" and len(node.arguments) <= LIST_ITEMS_MAX + 1):
        yield from _beside_column(node)


def _beside_column(node: ast.Call) -> Sequence[ast.Expression]:
    return node.arguments[1:] if node.arguments and isinstance(node.arguments[0], ast.Column) else ()
