"""Binding of the calls of stored functions. They compete with the built-in ones as in PostgreSQL."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import NamedTuple, cast

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.enums import enum_of, reference_of
from argosy.sql.base.datatypes.builtin.fractions import value_type
from argosy.sql.base.datatypes.definition import Mode
from argosy.sql.base.datatypes.pg_types import PgType, pg_type_of
from argosy.sql.base.datatypes.user_types import Domain, base_type, composite_of, domain_of, record_type
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.system.qualified import PUBLIC_PATH, SYSTEM_SCHEMAS, SearchPath, bare_name, schema_of
from argosy.sql.base.system.relations import PG_CATALOG, PUBLIC
from argosy.sql.base.types import Type, Typed, TypeInfo
from argosy.sql.expression.nodes import Expression, Field, Operation, StoredCall, TableCall
from argosy.sql.functions.environment import Environment
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import Binder
from argosy.sql.planner.binding.coercion import to_client_type
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.session import call_session
from argosy.sql.planner.binding.site import Site, UnboundCallError
from argosy.sql.planner.context import PlanContext
from argosy.sql.planner.routines.functions import ANY_RECORD, TRIGGER, Function, Functions, load_functions
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.routines import INPUT_MODES, Trigger
from argosy.txn.client.transaction import KvTransaction
lazy from argosy.sql.functions.pg_library.overloads import UNKNOWN, best_candidates, best_overloads
lazy from argosy.sql.planner.pg_rules.casts import coerce_to_declared, type_of
lazy from argosy.sql.planner.pg_rules.resolution import bind_postgres_call, call_error

# PostgreSQL declares these for any type, so a stored function for the very types of a call fits better.
_TAKE_ANY_TYPE = frozenset((
    "concat", "concat_ws", "format", "to_json", "to_jsonb", "num_nulls", "num_nonnulls", "pg_typeof",
    "array_fill", "json_build_array", "json_build_object", "jsonb_build_array", "jsonb_build_object",
))  # fmt: skip


def load_binder(
    schema: Schema, transaction: KvTransaction, path: SearchPath, for_view: bool = False
) -> Coro["CallBinder | None"]:
    """Return the binder for a statement, or None if there are no functions."""
    functions = yield from load_functions(schema, transaction)
    return CallBinder(functions, path, for_view) if functions.by_id else None


class _Match(NamedTuple):
    """A function, and for each argument of a call the position of its parameter."""

    function: Function
    positions: tuple[int, ...]


_Candidate = tuple[_Match, tuple[PgType, ...]]


def _match(function: Function, names: Sequence[str]) -> _Match | None:
    """Assign the arguments, of which those given by position have empty names, to the parameters."""
    parameters = function.routine.parameters
    inputs = [at for at, each in enumerate(parameters) if each.mode in INPUT_MODES]
    slots = inputs + inputs[-1:] * len(names) if inputs and parameters[inputs[-1]].mode == "v" else inputs
    by_name = {parameters[at].name: at for at in inputs if parameters[at].mode != "v"}
    if len(names) > len(slots) or any(name and name not in by_name for name in names):
        return None
    positions = tuple(by_name[name] if name else at for name, at in zip(names, slots, strict=False))
    if any(names) and len(set(positions)) < len(positions):
        return None
    return _Match(function, positions) if all(at in positions or at in function.defaults for at in inputs) else None


def _wanted(match: _Match) -> tuple[PgType, ...]:
    kinds = ((pg_type_of(match.function.types[at]), match.function.routine.parameters[at]) for at in match.positions)
    return tuple(kind.element or kind if own.mode == "v" else kind for kind, own in kinds)


def _is_variadic(match: _Match) -> bool:
    return any(match.function.routine.parameters[at].mode == "v" for at in match.positions)


def _written_type(node: ast.Expression, binder: Binder) -> Typed | None:
    """Return the type of an argument with any domain, or None if that is unknown. An expression has only the base."""
    if isinstance(node, ast.Cast) and (reference := reference_of(node)):
        raise reference.unresolved()
    if isinstance(node, (ast.Cast, ast.Constant)):
        return node
    field = binder.scope.try_resolve(node) if type(node) is ast.Column else None
    if isinstance(field, Field) and field.position >= 0 and (table := binder.scope.sources.get(field.table)):
        return table.columns[field.position].full_type
    return None


def _by_domains(found: list[_Candidate], given: Sequence[Typed | None]) -> list[_Candidate]:
    """Choose among overloads that have the same base types: the one with the arguments' domains, or else with none."""

    def domains(candidate: _Candidate) -> list[Domain | None]:
        function, positions = candidate[0]
        return [domain_of(function.types[at]) for at in positions]

    def is_exact(candidate: _Candidate) -> bool:
        return all(
            own is None or domain_of(own) == wanted for own, wanted in zip(given, domains(candidate), strict=True)
        )

    if any(own is None and len(set(wanted)) > 1 for own, *wanted in zip(given, *map(domains, found), strict=True)):
        return found
    return list(filter(is_exact, found)) or [each for each in found if not any(domains(each))] or found


def _fits_loosely(value: Expression) -> bool:
    """Return whether the forms take such a value only through a polymorphic parameter or a cast."""
    return bool(value.type.element or enum_of(value) or composite_of(value)) or value.type is Type.DATE


def _fits_closely(given: PgType, wanted: PgType) -> bool:
    """Return whether a parameter has the type of its argument, or is the text that a literal or a string prefers."""
    return given == wanted or (
        wanted.category == "S" and wanted.preferred and (given is UNKNOWN or given.category == "S")
    )


def _call(function: Function, environment: Environment, *values: Value) -> Value:
    return call_session("routine", environment, function, values)


def _call_stable(function: Function, environment: Environment, *values: Value) -> Value:
    return call_session("stable_routine", environment, function, values)


def _one_row(compute: Callable[..., Value], *values: Value) -> Rows:
    return [(compute(*values),)]


class CallBinder:
    """The stored functions that one statement can see."""

    def __init__(self, functions: Functions, path: SearchPath, for_view: bool) -> None:
        self._for_view = for_view
        self._functions, self._path = functions, path

    def _named(self, node: ast.Call) -> list[Function]:
        if node.dialect is not Dialect.POSTGRES or bare_name(node.name) not in self._functions.bare_names:
            return []
        names = (PUBLIC_PATH if node.schema else self._path).candidates(node.name, with_temporary=False)
        return [each for name in names for each in self._functions.by_name.get(name, ())]

    def hides_builtin(self, node: ast.Call, args: Sequence[Expression]) -> bool:
        """Return whether PostgreSQL would call a stored function, even if a built-in one fits the arguments too."""
        builtin, actual = rules_of(Dialect.POSTGRES).functions, tuple(map(type_of, args))
        matches = filter(None, (_match(each, [""] * len(args)) for each in self._named(node)))
        stored = best_candidates(node.name, [(each, _wanted(each)) for each in matches], actual)
        if not stored or node.schema in SYSTEM_SCHEMAS or not builtin.is_public(node.name):
            return False
        if node.name in self._functions.replaced:
            return True
        match, wanted = stored[0]
        overloads = builtin.overloads.get(node.name, ())
        builtins = [types for _, types in best_overloads(node.name, overloads, actual)]
        # Bound bodies and dumps write `public` before a name that both kinds share, so it only settles a tie.
        path = (PUBLIC, PG_CATALOG) if node.schema == PUBLIC else () if node.schema else self._path.schemas
        is_earlier = PG_CATALOG in path and schema_of(match.function.routine.name) in path[: path.index(PG_CATALOG)]
        if not builtins:  # It is a form, which has no signatures.
            takes_any = node.name in _TAKE_ANY_TYPE and (node.name != "format" or len(args) > 1)
            is_generic = takes_any or any(map(_fits_loosely, args))
            is_exact = all(given in (own, UNKNOWN) for given, own in zip(actual, wanted, strict=True))
            return (is_earlier and is_exact) or (is_generic and all(map(_fits_closely, actual, wanted)))
        if wanted in builtins:
            return is_earlier
        rivals = [(False, types) for types in builtins]
        return all(is_stored for is_stored, _ in best_candidates(node.name, [(True, wanted), *rivals], actual))

    def bind(self, node: ast.Call, binder: Binder, context: PlanContext) -> Expression | None:
        """Bind a call that must have one value. Raises 42883, 42725 or 0A000."""
        if not (named := self._named(node)):
            return None
        function, value = self._bind(node, named, binder, context)
        if function is not None and function.routine.returns_set:
            hint = "call it in FROM or in the select list"
            raise SqlError("0A000", f"set-returning function {node.name} is not allowed here", node.location, hint)
        return context.fixed.stable_call(value) if function is not None and isinstance(value, Operation) else value

    def bind_attribute(self, node: ast.Column, binder: Binder, context: PlanContext) -> Expression | None:
        """Bind `table.name` as the call `name(table)`, if the table has no such column and a function fits."""
        if self._for_view:  # The catalog finds the functions that a view needs by the calls in its text.
            return None
        call = ast.Call(node.name, (ast.Star(node.table, node.location),), node.location, dialect=node.dialect)
        if self._named(call) and binder.scope.find_table(node.table) and binder.scope.try_resolve(node) is None:
            with suppress(UnboundCallError):
                return self.bind(call, binder, context)
        return None

    def bind_rows(self, node: ast.Call, binder: Binder, context: PlanContext, in_from: bool) -> plan.SetCall | None:
        """Bind a call in FROM, or else one that returns a set."""
        columns = None
        if node.name == "with columns":
            casts = [each for each in node.arguments[1:] if isinstance(each, ast.Cast)]
            columns = record_type((cast(ast.Constant, each.argument).value, each) for each in casts).info
            node = cast(ast.Call, node.arguments[0])
        named = self._named(node)
        if not any(in_from or each.routine.returns_set for each in named):
            return None
        function, value = self._bind(node, named, binder, context, columns)
        if function is None or not isinstance(value, Operation) or not (in_from or function.routine.returns_set):
            return None
        routine, compute = function.routine, self._caller(function)
        if in_from and function.result == ANY_RECORD.info:
            message = 'a column definition list is required for functions returning "record"'
            raise SqlError("42601", message, node.location)
        name = routine.parameters[routine.outputs[0]].name if in_from and len(routine.outputs) == 1 else ""
        field = Field(name, value.type, True, declared=value.declared)
        rows = compute if routine.returns_set else partial(_one_row, compute)
        stored = replace(value, arguments=())
        return plan.SetCall(bare_name(node.name), value.arguments, (field,), rows, strict=False, stored=stored)

    def _caller(self, function: Function) -> Callable[..., Value]:
        return partial(_call_stable if self._functions.is_stable(function) else _call, function)

    def keeps_settings(self, trigger: Trigger) -> bool:
        """Return whether a trigger is sure to change no setting."""
        return self._functions.trigger_keeps_settings(trigger)

    def _bind(
        self, node: ast.Call, named: list[Function], binder: Binder, context: PlanContext, row: TypeInfo | None = None
    ) -> tuple[Function | None, Expression]:
        """Return the function that fits, unless it is built in, and the call. `row` is a column definition list."""
        site, (names, nodes) = binder.site(node.name, node.location), _split_names(node)
        args = tuple(
            to_client_type(each) if each.type in (Type.ANY, Type.EXACT_REAL) else each
            for each in map(binder.bind, nodes)
        )
        try:
            if not any(names) and not self.hides_builtin(node, args):
                return None, context.fixed.after_builtin(bind_postgres_call(node.name, args, site))
        except UnboundCallError:
            pass
        matches = filter(None, (_match(each, names) for each in named))
        found = best_candidates(node.name, [(each, _wanted(each)) for each in matches], tuple(map(type_of, args)))
        # Of the functions with the same types, the first along the path hides the others.
        found = [
            each
            for each in found
            if each[1] != found[0][1] or each[0].function.routine.name == found[0][0].function.routine.name
        ]
        if len(found) > 1 and all(each[1] == found[0][1] for each in found):
            found = [each for each in found if not _is_variadic(each[0])] or found
            found = _by_domains(found, [_written_type(each, binder) for each in nodes])
        if len(found) != 1:
            raise call_error(*(("42725", "is not unique") if found else ("42883", "does not exist")), args, site)
        function, positions = found[0][0]
        if function.routine.result_oid == TRIGGER.oid:
            raise SqlError("0A000", "trigger functions can only be called as triggers", node.location)
        if row is not None and function.result != ANY_RECORD.info:
            message = 'a column definition list is only allowed for functions returning "record"'
            raise SqlError("42601", message, node.location)
        function = function if row is None else replace(function, result=row)
        context.calls_routines = True
        context.fixed.is_refuted |= self._functions.refutes_steadiness(function)
        is_volatile = function.routine.volatility == "volatile"
        context.routine_uses.add(self._functions.session_use(function.program, not self._functions.is_stable(function)))
        if self._functions.needs_order(function.program):
            context.calls_table_function |= is_volatile
            context.calls_stable_reader |= not is_volatile
        return function, self._operation(function, _arguments(function, positions, args, binder, site), site)

    def _operation(self, function: Function, arguments: list[Expression], site: Site) -> Operation:
        routine, result = function.routine, value_type(base_type(function.result))
        if result == ANY_RECORD.info and not routine.returns_set and not composite_of(result):
            hint = "give the function OUT parameters, or call it in FROM with a column definition list"
            raise SqlError("0A000", "a call whose record has unknown columns is not supported", site.location, hint)
        is_volatile = routine.volatility == "volatile"
        kind = TableCall if self._functions.needs_order(function.program) else StoredCall
        return kind(
            str(function),
            (site.environment(session=True), *arguments),
            result.type,
            True,
            self._caller(function),
            volatile=is_volatile,
            strict=False,
            declared=result.declared,
        )


def _split_names(node: ast.Call) -> tuple[list[str], list[ast.Expression]]:
    """Return the name, which may be empty, and the value of each argument. Raises 42601."""
    names, values = list[str](), list[ast.Expression]()
    for each in node.arguments:
        if isinstance(each, ast.Call) and each.name == ast.NAMED_ARGUMENT:
            names.append(cast(ast.Constant, each.arguments[0]).value)
            values.append(each.arguments[1])
        elif any(names):
            raise SqlError("42601", "positional argument cannot follow named argument", each.location)
        else:
            names.append("")
            values.append(each)
    return names, values


def _arguments(
    function: Function, positions: Sequence[int], args: Sequence[Expression], binder: Binder, site: Site
) -> list[Expression]:
    """Return a value of the right type for each input parameter."""
    values = []
    for at, (own, kind) in enumerate(zip(function.routine.parameters, function.types, strict=True)):
        if own.mode not in INPUT_MODES:
            continue
        given = [each for each, position in zip(args, positions, strict=True) if position == at]
        if given and own.mode == "v":
            element = kind._replace(type=kind.type.element or kind.type)
            items = tuple(coerce_to_declared(each, element, Mode.IMPLICIT, site) for each in given)
            given = [bind_postgres_call("array", items, site)]
        value = given[0] if given else binder.bind(function.defaults[at])
        values.append(coerce_to_declared(value, kind, Mode.ASSIGNMENT, site))
    return values
