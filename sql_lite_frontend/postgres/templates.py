"""Statements that differ only in their literals, as Django's and pgbench's do, as one statement with parameters.

A literal becomes a parameter only where PostgreSQL's rules treat both alike: as the value for a column in INSERT or
SET, or in a comparison with a column in WHERE. Texts with the same *shape*, which is everything but the values of the
literals, have the same tokens. A known shape therefore needs no parsing.

The type of a quoted literal is inferred under one catalog version, and holds only under that version. Whenever a
template cannot be used, the statement runs from its own text, which also reports errors with their positions.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import tzinfo
from decimal import Decimal

from argosy.node.base.coroutine import Coro
from argosy.node.base.records import Record
from argosy.sql.base.cache import StatementCache
from argosy.sql.base.datatypes.builtin.integers import INT4
from argosy.sql.base.datatypes.pg_types import text_decoder
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import LONG_STATEMENT_CHARS, STATEMENT_CACHE_SIZE
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.expression.values import INT4_MAX
from argosy.sql.parser.pg_query.script import PostgresStatement, parse_script
from argosy.sql.parser.query.lowering import NEGATED
from argosy.sql.parser.statement import Statement
from argosy.sql.parser.utility.postgres_ast import Unparsed
from argosy.sql.planner import plan
from argosy.sql.planner.pg_rules.casts import modifier_affects_reading
from argosy.sql.postgres.statements import Prepared, undescribed
from argosy.sql.session.planning import plan_ahead, with_inferred_types
from argosy.sql.session.resources import EngineResources

PATHS_MAX = 64  # the search paths for which one template keeps a plan
LIST_ITEMS_MAX = 16  # A longer IN list is faster as a set of constants.

_STATEMENT = re.compile(r"\s*+(?:SELECT|INSERT|UPDATE|DELETE)\b", re.IGNORECASE)
_NUMBER = r"(?<![\w.])[0-9]{1,18}+(?>\.[0-9]{1,18}+)?+(?![\w.])"
# The text up to the next literal, and that literal. An unterminated quote takes the rest of the text.
_PART = re.compile(
    rf"""((?>[^'"0-9]++|"[^"]*+"|(?!{_NUMBER})[0-9]++)*+)(?:('(?>[^']++|'')*+'|{_NUMBER})|(['"].*)|\Z)""", re.DOTALL
)
# Syntax that makes the end of a string depend on its context: comments, dollar quotes, prefixes and continuations.
_IRREGULAR = re.compile(r"--|/\*|\$|[\w&]\Z|\A\s*\Z")
_TYPES = {
    "text": TypeInfo(Type.UNKNOWN, True),
    "int4": TypeInfo(Type.INTEGER, True, INT4),
    "int8": TypeInfo(Type.INTEGER, True),
    "numeric": TypeInfo(Type.NUMERIC, True),
}


class TemplatePlan(Record):
    """A template under one catalog version. `prepared` is None if it is unusable. `quoted` lists what to decode."""

    version: bytes | None
    prepared: Prepared | None = None
    quoted: tuple[tuple[int, TypeInfo], ...] = ()

    def decode(self, values: list[Value], zone: tzinfo) -> Row | None:
        """Return the values of the parameters, or None if a literal is not valid for its type."""
        values = values.copy()
        try:
            for position, info in self.quoted:
                values[position] = text_decoder(info, zone)(values[position])
        except SqlError:
            return None
        return tuple(values)


@dataclass(slots=True, eq=False)
class Template:
    """A statement with parameters of `types`.

    `lifted` has the position among the literals and the sign of each parameter, and `fixed` the other literals.
    """

    source: PostgresStatement
    types: tuple[TypeInfo, ...]
    lifted: tuple[tuple[int, bool], ...]
    fixed: tuple[tuple[int, str], ...]
    plans: dict[object, TemplatePlan] = field(default_factory=dict)  # by `Settings.path_inputs`

    def keep(self, path: object, plan: TemplatePlan) -> None:
        """Remember the plan for a search path."""
        if self.plans.pop(path, None) is None and len(self.plans) == PATHS_MAX:
            del self.plans[next(iter(self.plans))]
        self.plans[path] = plan


@dataclass(frozen=True, slots=True)
class TemplateUse(Unparsed):
    """A statement as a template and the values of its parameters."""

    template: Template
    values: list[Value]


class Templates:
    """A cache of templates by shape. It holds True for a shape that was seen once, and False if there is none."""

    def __init__(self) -> None:
        self._by_shape = StatementCache()

    def match(self, text: str) -> tuple[Template, list[Value]] | None:
        """Return the template of a text and the values of its parameters, or None if it has none.

        The value of a quoted literal is its text, which the caller decodes once it knows the parameter's type.
        """
        if len(text) > LONG_STATEMENT_CHARS or not _STATEMENT.match(text) or "\0" in text:
            return None
        parts, literals, unterminated = zip(*_PART.findall(text), strict=True)
        if not literals[0] or any(unterminated):
            return None
        shape = parts, tuple(map(_kind, literals))
        template: Template | bool | None = self._by_shape.get(shape)
        if template is None:  # A template costs two parses, which pays off only if the shape occurs again.
            self._by_shape.add(shape, True, text, STATEMENT_CACHE_SIZE)
        elif template is True or (template and any(literals[position] != each for position, each in template.fixed)):
            template = _build(text, parts, literals) or False
            self._by_shape.add(shape, template, text, STATEMENT_CACHE_SIZE)
        if not isinstance(template, Template):
            return None
        return template, [_value(literals[position], is_negative) for position, is_negative in template.lifted]


def plan_template(template: Template, engine: EngineResources, state: TransactionState) -> Coro[TemplatePlan]:
    """Plan a template under the transaction's catalog version."""
    schema, source = (yield from state.current_schema()), template.source
    if (known := template.plans.get(state.session.settings.path_inputs)) and known.version == schema.version:
        return known
    if not schema.caching or schema.version is None:
        return TemplatePlan(b"")  # No catalog has this version, so a later statement tries again.
    parsed = replace(undescribed(source, template.types).parsed, only_version=schema.version)
    try:
        compiled = yield from plan_ahead(parsed, schema, state)
    except SqlError:
        return TemplatePlan(schema.version)
    planned = compiled.prepared
    roots = (planned.root, *(each.query for each in planned.init_plans))
    scans = (each for root in roots for each in plan.walk(root) if isinstance(each, plan.Scan))
    if any(index.predicate for each in scans for index in each.table.indexes):
        return TemplatePlan(schema.version)  # Only a constant can show that a partial index applies.
    if any(map(modifier_affects_reading, plan.operations_in(roots))):
        return TemplatePlan(schema.version)  # The type of a parameter has no modifier.
    types = planned.param_types
    quoted = tuple((i, types[i]) for i, each in enumerate(template.types) if each.type is Type.UNKNOWN)
    return TemplatePlan(schema.version, Prepared(with_inferred_types(parsed, compiled), source.tag, None), quoted)


def _kind(literal: str) -> str:
    if not literal or literal[0] == "'":
        return literal and "text"
    if "." in literal:
        return "numeric"
    value = int(literal)
    return "int4" if value <= INT4_MAX else "int8" if value > INT4_MAX + 1 else "int4 if negative"


def _value(literal: str, is_negative: bool) -> Value:
    if literal[0] == "'":
        return literal[1:-1].replace("''", "'")
    if "." not in literal:
        return -int(literal) if is_negative else int(literal)
    value = Decimal(literal)
    return value.copy_negate() if is_negative and value else value


def _build(text: str, parts: Sequence[str], literals: Sequence[str]) -> Template | None:
    if any(map(_is_irregular, parts, literals)) or (original := _only_statement(text)) is None:
        return None
    starts = {each.location + original.offset for each in _liftable(original.statement)}
    pieces, types, lifted, fixed, offset = list[str](), [], [], [], 0
    for position, (part, literal) in enumerate(zip(parts, literals, strict=True)):
        offset += len(part)
        is_negative = part.endswith("-") and offset - 1 in starts
        if (is_negative or offset in starts) and _kind(literal) in _TYPES:
            types.append(_TYPES[_kind(literal)])
            lifted.append((position, is_negative))
            pieces += (part[:-1] if is_negative else part, f" ${len(lifted)} ")
        else:
            fixed.append((position, literal))
            pieces += (part, literal)
        offset += len(literal)
    source = _only_statement("".join(pieces)) if lifted else None
    if source is None or source.tag != original.tag:
        return None
    return Template(source, tuple(types), tuple(lifted), tuple(each for each in fixed if each[1]))


def _is_irregular(part: str, literal: str) -> bool:
    return bool(_IRREGULAR.search(part if literal[:1] == "'" else f"{part}."))


def _only_statement(text: str) -> PostgresStatement | None:
    try:
        script = parse_script(text)
    except SqlError:
        return None
    return script[0] if len(script) == 1 else None


def _liftable(statement: Statement) -> Iterator[ast.Constant]:
    """Yield the literals that can be parameters."""
    if isinstance(statement, ast.Insert):
        for row in statement.rows:
            yield from _literals(row)
    if isinstance(statement, ast.Update):
        for _, value in statement.assignments:
            if isinstance(value, ast.Call) and value.name in ("+", "-"):
                yield from _beside_column(value)
            else:
                yield from _literals((value,))
    if isinstance(statement, ast.Select | ast.Update | ast.Delete):
        yield from _in_condition(statement.where)


def _in_condition(node: ast.Expression | None) -> Iterator[ast.Constant]:
    if not isinstance(node, ast.Call):
        return
    if node.name in ("and", "or", "not"):
        for each in node.arguments:
            yield from _in_condition(each)
    elif node.name in NEGATED or (node.name == "in" and len(node.arguments) <= LIST_ITEMS_MAX + 1):
        yield from _beside_column(node)


def _beside_column(node: ast.Call) -> Iterator[ast.Constant]:
    if isinstance(node.arguments[0], ast.Column):
        yield from _literals(node.arguments[1:])


def _literals(values: Sequence[ast.Expression]) -> Iterator[ast.Constant]:
    """Yield the values that are literals, and the literals of those that have the form `literal::type`."""
    for each in values:
        literal = each.argument if isinstance(each, ast.Cast) and each.location > each.argument.location else each
        if isinstance(literal, ast.Constant):
            yield literal
