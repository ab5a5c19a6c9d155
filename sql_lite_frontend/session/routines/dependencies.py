"""The protection of the objects that a body written as RETURN or BEGIN ATOMIC uses.

Each such body is planned before and after a schema change. It depends on the change if only the first plan succeeds.
"""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.fractions import value_type
from argosy.sql.base.datatypes.user_types import base_type
from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.system.qualified import is_temporary
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import ParameterSpec
from argosy.sql.parser.schema import changes, enums_and_extensions, namespaces, routines
from argosy.sql.parser.statement import Statement
from argosy.sql.parser.utility.block_ast import Sql
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.routines.functions import Function, load_functions
from argosy.sql.planner.stored.paths import uses_in
from argosy.sql.session.planning import PLANNED_STATEMENTS, prepare_statement
from argosy.sql.statements.routines.bound_bodies import BOUND_BODIES_KEY, BOUND_MARK, statements_of
from argosy.sql.statements.routines.functions import drop_function
from argosy.sql.statements.schema.context import CASCADE_HINT, SchemaContext
from argosy.sql.storage.namespaces import RELATIONS
from argosy.sql.storage.routines import INPUT_MODES
lazy from argosy.sql.planner.routines.variables import with_parameters

_DROPS = changes.Drop | ast.DropSequence | enums_and_extensions.DropEnum | namespaces.DropSchema | routines.DropFunction
_ALTERS = (
    changes.Alter
    | ast.AlterSequence
    | enums_and_extensions.AlterEnum
    | namespaces.AlterSchema
    | namespaces.SetSchema
    | routines.AlterFunction
)


def keeping_bodies_valid[T](context: SchemaContext, statement: Statement, change: Coro[T]) -> Coro[T]:
    """Make a schema change. With CASCADE, drop the functions that it breaks. Otherwise raise 2BP01 or 0A000."""
    if not isinstance(statement, (_DROPS, _ALTERS)) or (yield from context.transaction.get(BOUND_BODIES_KEY)) is None:
        return (yield from change)
    earlier = {each.routine.id for each in (yield from _broken(context))}
    result = yield from change
    drops = [statement] if isinstance(statement, _DROPS) else find_nodes(statement, changes.DropMember)
    while broken := [each for each in (yield from _broken(context)) if each.routine.id not in earlier]:
        if not drops:
            message = f"this change of an object that the body of function {broken[0]} uses is not supported"
            raise SqlError("0A000", message, hint="drop the function, and create it again afterwards")
        if not any(each.cascade for each in drops):
            raise SqlError(
                "2BP01", f"cannot drop the object, because function {broken[0]} depends on it", hint=CASCADE_HINT
            )
        for each in broken:
            yield from drop_function(context, each.routine, cascade=True)
    return result


def _broken(context: SchemaContext) -> Coro[list[Function]]:
    broken = []
    for each in (yield from load_functions(context.schema, context.transaction)).by_id.values():
        if each.routine.body.startswith(BOUND_MARK) and not is_temporary(each.routine.name):
            try:
                yield from _plan(context, each)
            except SqlError:
                broken.append(each)
    return broken


def plan_sql(context: SchemaContext, function: Function, sql: Sql) -> Coro[Statement]:
    """Plan a statement of a function's body, and return it with parameters for its variables. Raises SqlError."""
    parameters = zip(function.routine.parameters, function.types, strict=True)
    inputs = [value_type(base_type(kind)) for own, kind in parameters if own.mode in INPUT_MODES]
    statement, slots = with_parameters(sql, inputs, function.program.conflict)
    if isinstance(statement, PLANNED_STATEMENTS):
        types = [inputs[each] for each in slots]
        yield from prepare_statement(statement, ParameterSpec(len(types), {}), context.schema, context.state, types)
    return statement


def _plan(context: SchemaContext, function: Function) -> Coro[None]:
    for sql in statements_of(function.program):
        statement = yield from plan_sql(context, function, sql)
        for use, _ in uses_in(statement, with_literals=True):  # A plan does not look up the sequence of `nextval`.
            if use.group == RELATIONS and SEPARATOR in use.written:
                name = yield from context.find(RELATIONS, use.written)
                if not (yield from context.schema.kind_of(context.transaction, name)):
                    raise SqlError("42P01", f'relation "{name}" does not exist')
        yield from context.state.workspace.pace(len(sql.text))
