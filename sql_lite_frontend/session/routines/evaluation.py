"""The variables of one run of a program, and the expressions and statements that use them.

A variable reaches a statement as a parameter. An expression that reads no table is compiled to a plain function, and
needs neither a plan's operators nor a snapshot.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import lru_cache, partial
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.fractions import value_type
from argosy.sql.base.datatypes.builtin.records import RECORD, RowValue
from argosy.sql.base.datatypes.user_types import base_type, composite_of, domain_of, record_type
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.system.qualified import SearchPath
from argosy.sql.base.types import Type, Typed, TypeInfo
from argosy.sql.executor.generation.session_functions import SessionCalls
from argosy.sql.executor.system.origins import TypesWithOrigins
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.writes.command import Command
from argosy.sql.expression.compiler import compile_scalar
from argosy.sql.expression.nodes import Constant, Expression, Parameter
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement, ParameterSpec
from argosy.sql.parser.pg_query.routines.reader import BODY_CHARS_MAX
from argosy.sql.parser.pg_query.script import parse_script
from argosy.sql.parser.statement import Statement
from argosy.sql.parser.utility.block_ast import Dynamic, Program, Sql, Target
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner import plan
from argosy.sql.planner.context import PlanContext
from argosy.sql.planner.routines.functions import find_type
from argosy.sql.planner.routines.variables import assigned, with_parameters
from argosy.sql.planner.select import plan_query
from argosy.sql.session.planning import prepare_statement
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.routines.nesting import LoopQuery, Output, execute_inside
from argosy.sql.storage.catalog import Schema
from argosy.txn.client.transaction import KvTransaction

TEXT, UNASSIGNED = TypeInfo(Type.TEXT, True), TypeInfo(Type.NULL, True)
SITES_MAX = 8_192  # for one catalog version


class Scalar(NamedTuple):
    """A compiled expression over parameters. If it is not `is_pure`, the environment follows them."""

    compute: Callable[[Sequence[Value]], Value]
    type: TypeInfo
    is_pure: bool
    prepared: plan.PreparedPlan


class Site(NamedTuple):
    """A statement whose parameters are the variables in `slots`, for as long as those have the `types`."""

    slots: tuple[int, ...]
    types: list[TypeInfo]
    parsed: CachedStatement
    scalar: Scalar | None

    @property
    def held_bytes(self) -> int:
        """The estimated memory of the plan that the site holds."""
        return 0 if self.scalar is None else self.scalar.prepared.held_bytes


def info_of(typed: Typed) -> TypeInfo:
    """Return the type that a variable of this type has in an expression."""
    return value_type(base_type(typed))._replace(nullable=True)


def _parsed(text: str, statement: Statement, types: Sequence[TypeInfo], is_verbatim: bool = False) -> CachedStatement:
    types = tuple(map(info_of, types))
    spec = ParameterSpec(len(types), {})
    return CachedStatement(text, statement, spec, Dialect.POSTGRES, types, is_verbatim, for_client=False)


def _declared_type(schema: Schema, transaction: KvTransaction, text: str, path: SearchPath) -> Coro[TypeInfo]:
    return find_type(text, path, schema, transaction)


@lru_cache(1_024)
def _conversion(kind: TypeInfo, target: TypeInfo) -> Scalar:
    """Compile the conversion of an assignment."""
    given = info_of(kind)
    context = PlanContext({}, (given,), {}, plan_query)
    result = assigned(Parameter(0, given.type, True, declared=given.declared), target, context.site("assignment", -1))
    prepared = plan.PreparedPlan(plan.NO_ROWS, (), (), context.extra_params, uses_session=context.uses_session)
    return Scalar(compile_scalar(result), target, not context.extra_params, prepared)


def _with_limit(statement: Statement, limit: int | None) -> Statement:
    """Return a query that stops after `limit` rows, so that it neither computes nor locks any further ones."""
    if isinstance(statement, ast.WithWrites) and isinstance(main := _with_limit(statement.statement, limit), ast.Query):
        return replace(statement, statement=main)
    if not limit or not (
        isinstance(statement, ast.SetOperation) or (isinstance(statement, ast.Select) and statement.source)
    ):
        return statement
    rows: ast.Expression = ast.Constant(limit, Type.INTEGER)
    if statement.limit is not None:
        rows = ast.Call("least", (statement.limit, rows), dialect=Dialect.POSTGRES)
    return replace(statement, limit=rows)


def _only_expression(prepared: plan.PreparedPlan) -> Expression | None:
    """Return the value of a plan that only computes one, or else None."""
    root = prepared.root
    if prepared.extra_params > (prepared.environment is not None) or len(prepared.columns) != 1:
        return None
    match root:
        case plan.Project(plan.Values((), (_,)), (value, *_)) | plan.Values(_, ((value, *_),)):
            # Folding has dropped the declared type of a constant.
            return Constant(value.value, value.type, root.fields[0].declared) if isinstance(value, Constant) else value
    return None


class Evaluator:
    """The variables of a run. A slot in `records` takes the type of each value that it gets."""

    def __init__(
        self,
        program: Program,
        engine: EngineResources,
        schema: Schema,
        state: TransactionState,
        is_volatile: bool,
        run_block: Callable[[Program, TransactionState], Coro[object]],
    ) -> None:
        self._run_block = run_block
        self.program, self.engine, self.state, self._is_volatile = program, engine, state, is_volatile
        self.values: list[Value] = [None] * program.slots
        self.types = [UNASSIGNED] * program.slots
        self.records, self.required = set[int](), dict[int, str]()
        self.schema = schema

    def find_type(self, text: str) -> Coro[TypeInfo]:
        """Return the type that a declaration names."""
        path = yield from self.state.search_path(self.schema)
        return (yield from self.schema.derived(self.state.transaction, _declared_type, text, path))

    # -- Expressions -------------------------------------------------------------------------------------------------

    def _site(self, sql: Sql, limit: int | None) -> Coro[Site]:
        key = sql, self.state.session.settings.path_inputs
        keep = partial(self.schema.sites.add, key, text=sql.text, capacity=SITES_MAX)
        return self.schema.fill(self.state.transaction, self._compile_site(sql, limit), keep)

    def _compile_site(self, sql: Sql, limit: int | None) -> Coro[Site]:
        statement, slots = with_parameters(sql, self.types, self.program.conflict)
        statement = _with_limit(statement, limit)
        types, scalar = [self.types[each] for each in slots], None
        parsed = _parsed(sql.text, statement, types)
        if isinstance(statement, ast.Select) and statement.source is None and not find_nodes(statement, ast.Subquery):
            prepared = yield from self._prepare(parsed)
            if (value := _only_expression(prepared)) is not None and not prepared.calls_stable_reader:
                scalar = Scalar(compile_scalar(value), info_of(value), not prepared.extra_params, prepared)
        return Site(slots, types, parsed, scalar)

    def _prepare(self, parsed: CachedStatement) -> Coro[plan.PreparedPlan]:
        """Plan a statement. It needs the schema of the snapshot at which descriptors are now read."""
        schema = yield from self.state.current_schema()
        return (
            yield from prepare_statement(
                parsed.statement, parsed.param_spec, schema, self.state, parsed.param_types or (), for_client=False
            )
        )

    def _cached(self, sql: Sql) -> Site | None:
        site: Site | None = self.schema.sites.get((sql, self.state.session.settings.path_inputs))
        return site if site is not None and site.types == [self.types[each] for each in site.slots] else None

    def _compute(self, scalar: Scalar, params: list[Value]) -> Coro[Value]:
        """Evaluate an expression that needs the environment."""
        state = self.state
        if not scalar.prepared.uses_session:
            return scalar.compute((*params, state.environment()))

        def compute() -> Coro[Value]:
            yield from ()
            with Command(state, self.schema, scalar.prepared):
                return scalar.compute((*params, state.environment()))

        value = yield from SessionCalls(self.schema, state, scalar.prepared).run(compute())
        yield from self.reload()
        return value

    def evaluate(self, sql: Sql, target: TypeInfo | None = None) -> Coro[tuple[Value, TypeInfo]]:
        """Return the value of an expression and its type, which is `target` if that is given."""
        site = self._cached(sql) or (yield from self._site(sql, 2))
        if (scalar := site.scalar) is not None:
            params, kind = [self.values[each] for each in site.slots], scalar.type
            value = scalar.compute(params) if scalar.is_pure else (yield from self._compute(scalar, params))
        else:
            output = yield from self.run(sql, 2)
            if len(output.types) != 1:
                raise SqlError("42601", f"query returned {len(output.types)} columns")
            if output.row_count > 1:
                raise SqlError("21000", "query returned more than one row")
            value, kind = output.rows[0][0] if output.row_count else None, info_of(output.types[0])
        if target is None or target == kind:
            return value, kind
        return (yield from self.convert(value, kind, target)), target

    def convert(self, value: Value, kind: TypeInfo, target: TypeInfo) -> Coro[Value]:
        """Convert a value as an assignment does."""
        if kind == target:
            return value
        scalar = _conversion(kind, target)
        return scalar.compute((value,)) if scalar.is_pure else (yield from self._compute(scalar, [value]))

    # -- Statements --------------------------------------------------------------------------------------------------

    def run(self, source: Sql | Dynamic, limit: int | None, loop: LoopQuery | None = None) -> Coro[Output]:
        """Execute a statement like `execute_inside`. The text of an EXECUTE may have several.

        If it is a query that the `loop` takes, the result is only its first portion.
        """
        if isinstance(source, Dynamic):
            return (yield from self._run_dynamic(source, limit, loop))
        site = self._cached(source) or (yield from self._site(source, limit))
        if site.scalar is not None:
            value, kind = yield from self.evaluate(source)
            return Output(site.scalar.prepared.columns, (kind,), [(value,)], 1)
        return (yield from self._execute(site.parsed, tuple([self.values[each] for each in site.slots]), limit, loop))

    def _execute(self, parsed: CachedStatement, values: Row, limit: int | None, loop: LoopQuery | None) -> Coro[Output]:
        state, statement = self.state, parsed.statement
        if isinstance(statement, (ast.Set, ast.Reset)) and statement.name:
            value, is_local = (statement.value, statement.local) if isinstance(statement, ast.Set) else (None, False)
            state.session.set_config(statement.name, value, is_local, state)
            output = Output((), (), [], 0)
        elif isinstance(statement, Program) and self._is_volatile:
            yield from self._run_block(statement, state)
            output = Output((), (), [], 0)
        elif loop is not None and self._is_volatile and loop.takes(statement):
            output = yield from loop.open(parsed, values)
        else:
            output = yield from execute_inside(parsed, values, limit, self.engine, state, self._is_volatile)
        yield from self.reload()
        return output

    def _run_dynamic(self, source: Dynamic, limit: int | None, loop: LoopQuery | None) -> Coro[Output]:
        (text, _), arguments = (yield from self.evaluate(source.text, TEXT)), []
        if text is None:
            raise SqlError("22004", "query string argument of EXECUTE is null")
        if len(text) > BODY_CHARS_MAX:
            raise SqlError("54000", f"the text of an EXECUTE can have at most {BODY_CHARS_MAX} characters")
        for each in source.using:
            arguments.append((yield from self.evaluate(each)))
        output, script = Output((), (), [], 0), parse_script(text)
        for one in script:
            if one.parameter_count > len(arguments):
                raise SqlError("42P02", f"there is no parameter ${one.parameter_count}")
            yield from self.state.workspace.pace(len(one.text))
            parsed = _parsed(one.text, one.statement, [kind for _, kind in arguments], is_verbatim=True)
            values = tuple(value for value, _ in arguments)
            output = yield from self._execute(parsed, values, *((limit, loop) if one is script[-1] else (0, None)))
        return output

    def reload(self) -> Coro[None]:
        """Follow any change of the schema. Call this after each statement and each rollback."""
        state, schema = self.state, self.schema
        if state.catalog.newest is not schema or state.catalog.is_changed(state.transaction):
            # A statement may have seen a later version than the snapshot at which descriptors are now read.
            schema = yield from state.current_schema()
        self.schema = schema

    # -- Assignments -------------------------------------------------------------------------------------------------

    def store(self, target: Target, value: Value, kind: TypeInfo) -> Coro[None]:
        """Convert a value to the type of a variable or a field, and assign it. Raises 22004, 42703 or 55000."""
        slot = target.slot
        if target.fields:
            value = yield from self._with_field(self.values[slot], self.types[slot], target.fields, value, kind)
        elif slot in self.records:
            self.types[slot] = kind
        elif kind != self.types[slot]:
            value = yield from self.convert(value, kind, self.types[slot])
        if value is None and slot in self.required:
            raise SqlError(
                "22004", f'null value cannot be assigned to variable "{self.required[slot]}" declared NOT NULL'
            )
        self.values[slot] = value

    def _with_field(
        self, whole: Value, whole_type: TypeInfo, path: Sequence[str], value: Value, kind: TypeInfo
    ) -> Coro[Value]:
        """Return a record in which the field at the end of `path` has a new value."""
        if (row := composite_of(whole_type)) is None or whole_type.type is not RECORD:
            if whole_type.type is Type.NULL:
                raise SqlError("55000", f'the field "{path[0]}" belongs to a record that is not assigned yet')
            raise SqlError("42804", f'cannot assign to the field "{path[0]}" of a value that is not composite')
        if (at := row.positions.get(path[0])) is None:
            raise SqlError("42703", f'the record has no field "{path[0]}"')
        fields = list(whole or (None,) * len(row.members))
        wanted = TypeInfo(row.members[at].type, True, row.members[at].declared)
        if path[1:]:
            fields[at] = yield from self._with_field(fields[at], wanted, path[1:], value, kind)
        else:
            fields[at] = value if kind == wanted else (yield from self.convert(value, kind, wanted))
        if domain_of(whole_type):
            return (yield from self.convert(RowValue(fields), row.info, whole_type))
        return RowValue(fields)

    def row_storer(self, targets: Sequence[Target], output: Output) -> Callable[[Row | None], Coro[None]]:
        """Return the function that assigns a row to a record, or its columns to variables. What is missing is NULL."""
        first, types = targets[0], list(map(info_of, output.types))
        if (
            len(targets) == 1
            and not first.fields
            and (first.slot in self.records or self.types[first.slot].type is RECORD)
        ):
            if isinstance(output.types, TypesWithOrigins):
                pairs = zip(types, output.types.precisions, strict=True)
                types = [each._replace(declared=precision or each.declared) for each, precision in pairs]
            kind = record_type(zip(output.columns, types, strict=True)).info
            return lambda row: self.store(first, RowValue(row or (None,) * len(types)), kind)
        return partial(self._store_columns, targets, types)

    def _store_columns(self, targets: Sequence[Target], types: Sequence[TypeInfo], row: Row | None) -> Coro[None]:
        for at, each in enumerate(targets):
            yield from self.store(each, *((row[at], types[at]) if row and at < len(row) else (None, UNASSIGNED)))
