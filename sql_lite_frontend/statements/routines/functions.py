"""CREATE, ALTER and DROP FUNCTION."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.absent import absent_feature, unsupported
from argosy.sql.base.datatypes.pg_types import pg_type_of, type_of_oid
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import PUBLIC_PATH, bare_name, is_temporary, sibling_name, written_name
from argosy.sql.parser import ast
from argosy.sql.parser.schema import routines
from argosy.sql.parser.schema.changes import SourceExpression
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.routines.functions import ANY_RECORD, TRIGGER, find_type, load_functions, program_of
from argosy.sql.planner.stored.expressions import parse_stored_expression
from argosy.sql.planner.stored.paths import find_uses, uses_in
from argosy.sql.planner.stored.views import parse_view_query
from argosy.sql.statements.definition.columns import with_default
from argosy.sql.statements.namespaces.creation import new_name
from argosy.sql.statements.namespaces.definitions import with_qualified_texts
from argosy.sql.statements.routines.bound_bodies import (
    BOUND_BODIES_KEY,
    BOUND_MARK,
    PlanSql,
    bound_body,
    with_fixed_times,
)
from argosy.sql.statements.schema.clock_words import with_clock_words
from argosy.sql.statements.schema.comments import COMMENT_BYTES_MAX
from argosy.sql.statements.schema.context import SchemaContext, dependency_error
from argosy.sql.statements.schema.views import drop_view, meaning_or_error
from argosy.sql.storage.catalog import Table, View
from argosy.sql.storage.catalog_dependency import find_by_term
from argosy.sql.storage.catalog_writes import allocate_id, bump_catalog_version
from argosy.sql.storage.descriptor_encoding import decode_descriptor, encode_descriptor
from argosy.sql.storage.descriptors import Column
from argosy.sql.storage.key_encoding import ROUTINES_PREFIX, encode_value, row_type_use_key
from argosy.sql.storage.mirror.sections import OVERLOADS, TABLES, VIEWS
from argosy.sql.storage.routines import INPUT_MODES, Overloads, Routine, RoutineParameter

PARAMETERS_MAX = 100


def overloads(context: SchemaContext, name: str) -> Coro[tuple[Routine, ...]]:
    """Return the functions that have a stored name."""
    stored = yield from context.transaction.get(ROUTINES_PREFIX + encode_value(name))
    return () if stored is None else decode_descriptor(Overloads, stored).routines


def _replace(context: SchemaContext, name: str, routine_id: int, new: Routine | None) -> Coro[None]:
    """Put a function in the place of the one with an id, if there is one, or only remove that."""
    if new is not None and name in context.rules.aggregates:
        raise SqlError("0A000", f"a function cannot have the name of the aggregate {name}", hint="choose another name")
    kept = tuple(each for each in (yield from overloads(context, name)) if each.id != routine_id)
    if new is not None and any(each.input_oids == new.input_oids for each in kept):
        raise SqlError("42723", f'function "{bare_name(name)}" already exists with same argument types')
    key, kept = ROUTINES_PREFIX + encode_value(name), kept if new is None else (*kept, new)
    if kept:
        context.transaction.put(key, encode_descriptor(Overloads(name, kept)))
    else:
        context.transaction.delete(key)
    bump_catalog_version(context.transaction, context.rng)


def _type_oid(context: SchemaContext, text: str) -> Coro[int]:
    if text.removeprefix("pg_catalog.") == "trigger":
        return TRIGGER.oid
    kind = yield from find_type(text, (yield from context.path()), context.schema, context.transaction)
    if getattr(kind.declared, "members", None) is not None:  # It may be the row type of a table.
        context.transaction.put(row_type_use_key(getattr(kind.declared, "id", 0)), b"")
    return pg_type_of(kind, keeps_domain=True).oid


def qualified_expression(context: SchemaContext, text: str) -> Coro[str]:
    """Return a stored expression with the schemas of the objects that it names outside `public`."""
    uses = uses_in(parse_stored_expression(text), True) if text else []
    names = yield from find_uses(uses, (yield from context.path()), context.schema, context.transaction)
    return with_qualified_texts(SourceExpression(ast.Default(), text, -1), names).text


def _with_options(routine: Routine, options: Iterable[tuple[str, object]]) -> Routine:
    for option, value in options:
        match option, value:
            case "setting", (str(name), text):
                kept = tuple(each for each in routine.settings if name not in ("", each[0]))
                routine = replace(routine, settings=(*kept, (name, text)) if isinstance(text, str) else kept)
            case "volatility", str():
                routine = replace(routine, volatility=value)
            case "strict", bool():
                routine = replace(routine, strict=value)
            case "comment", str():
                if len(value.encode()) > COMMENT_BYTES_MAX:
                    raise SqlError("54000", f"a comment can have at most {COMMENT_BYTES_MAX} bytes")
                routine = replace(routine, comment=value)
    return routine


def create_function(context: SchemaContext, statement: routines.CreateFunction, plan: PlanSql) -> Coro[None]:
    """Execute CREATE FUNCTION. Raises 42723, 42P13, and the errors of the body's syntax."""
    name, parameters = (yield from new_name(context, statement.name)), []
    if len(statement.parameters) > PARAMETERS_MAX:
        raise SqlError("54000", f"a function can have at most {PARAMETERS_MAX} parameters")
    for each in statement.parameters:
        default = yield from qualified_expression(context, each.default)
        if default and with_clock_words(tree := parse_stored_expression(default)) is not None:
            kind = yield from find_type(each.type, (yield from context.path()), context.schema, context.transaction)
            column = Column(each.name, kind.type, False, declared=kind.declared)
            column = yield from with_default(column, tree, default, context.state, -1)
            default = column.default_text or column.default_source or default
        parameters.append(RoutineParameter(each.name, each.mode, (yield from _type_oid(context, each.type)), default))
    result = (yield from _type_oid(context, statement.result)) if statement.result else 0
    new = Routine(0, name, tuple(parameters), result, statement.returns_set, statement.language, statement.body)
    new = _checked(_with_options(new, statement.options))
    if statement.binds_names and (body := (yield from bound_body(context, program_of(new)))):
        new = _checked(replace(new, body=body))
    if new.body.startswith(BOUND_MARK):
        context.transaction.put(BOUND_BODIES_KEY, b"")
    old = next((each for each in (yield from overloads(context, name)) if each.input_oids == new.input_oids), None)
    if old is None or not statement.replace:
        new = replace(new, id=(yield from allocate_id(context.transaction)))
    elif _result_of(old) != _result_of(new):
        raise SqlError("42P13", "cannot change return type of existing function", hint="use DROP FUNCTION first")
    else:
        new = replace(new, id=old.id, comment=old.comment)
    yield from _replace(context, name, new.id, new)
    functions = yield from load_functions(context.schema, context.transaction)  # A default may name an unknown type.
    if statement.binds_names and (body := (yield from with_fixed_times(context, functions.by_id[new.id], plan))):
        yield from _replace(context, name, new.id, _checked(replace(new, body=body)))


def _result_of(routine: Routine) -> object:
    outputs = [routine.parameters[each] for each in routine.outputs]
    return routine.result_oid, routine.returns_set, [(each.name, each.type_oid) for each in outputs if len(outputs) > 1]


def _checked(routine: Routine) -> Routine:
    """Return a function with the result type that its OUT parameters imply. Raises 42P13 and others."""
    outputs, inputs = routine.outputs, [each for each in routine.parameters if each.mode in INPUT_MODES]
    implied = ANY_RECORD.oid if len(outputs) > 1 else routine.parameters[outputs[0]].type_oid if outputs else 0
    routine = replace(routine, result_oid=routine.result_oid or implied)
    names, has_defaults = [each.name for each in inputs if each.name], [bool(each.default) for each in inputs]
    problems = {
        "function result type must be specified": not routine.result_oid,
        "function result type must match its OUT parameters": implied not in (0, routine.result_oid),
        "a parameter name is used more than once": len(set(names)) < len(names),
        "input parameters after one with a default value must also have defaults": has_defaults != sorted(has_defaults),
        "a trigger function must be in PL/pgSQL, and cannot have parameters": routine.result_oid == TRIGGER.oid
        and bool(routine.parameters or routine.language == "sql" or routine.returns_set),
        "VARIADIC parameter must be the last input parameter, and an array": any(
            each.mode == "v" and (each is not inputs[-1] or not type_of_oid(each.type_oid).type.element)
            for each in inputs
        ),
    }
    for message in (message for message, applies in problems.items() if applies):
        raise SqlError("42P13", message)
    if any(each.type_oid in (TRIGGER.oid, ANY_RECORD.oid) for each in routine.parameters):
        raise SqlError("0A000", "a parameter of type record or trigger is not supported", hint="name a composite type")
    program_of(routine)
    return routine


def find_function(context: SchemaContext, signature: routines.Signature) -> Coro[Routine]:
    """Return the function that a statement names. Raises 42883 or 42725."""
    oids, found = list[int](), dict[tuple[int, ...], Routine]()
    for each in signature.types or ():
        oids.append((yield from _type_oid(context, each)))
    for name in (yield from context.path()).candidates(signature.name, with_temporary=False):
        for routine in (yield from overloads(context, name)):
            if signature.types is None or routine.input_oids == tuple(oids):
                found.setdefault(routine.input_oids, routine)
    if len(found) > 1:
        raise SqlError("42725", f'function name "{signature.name}" is not unique', hint="give its argument types")
    if not found:
        if absent_feature(phrase := f"function {bare_name(signature.name)}"):
            raise unsupported(phrase)
        types = ", ".join(signature.types or ()).replace("pg_catalog.", "")
        raise SqlError("42883", f"function {signature.name}({types}) does not exist")
    return next(iter(found.values()))


def alter_function(context: SchemaContext, statement: routines.AlterFunction) -> Coro[None]:
    """Execute ALTER FUNCTION or COMMENT ON FUNCTION."""
    old, options = (yield from find_function(context, statement.signature)), dict(statement.options)
    if "schema" in options:
        name = yield from new_name(context, written_name(str(options["schema"]), bare_name(old.name)))
        if is_temporary(name) or is_temporary(old.name):
            raise SqlError("0A000", "cannot move objects into or out of temporary schemas")
        yield from _move(context, old, name)
    elif "name" in options:
        yield from _move(context, old, sibling_name(old.name, str(options["name"])))
    elif options:
        yield from _replace(context, old.name, old.id, _with_options(old, statement.options))


def _move(context: SchemaContext, routine: Routine, name: str) -> Coro[None]:
    tables, views = yield from _named_by(context, routine.name)
    for user in [each.name for each in tables] + [each.name for each in views]:
        message = f"renaming function {routine.name}, which {user} uses, is not supported"
        raise SqlError("0A000", message, hint="create the function under the new name, and change what uses it")
    yield from _replace(context, routine.name, routine.id, None)
    yield from _replace(context, name, routine.id, replace(routine, name=name))


def move_functions(context: SchemaContext, old: str, new: str) -> Coro[None]:
    """Give all functions of one name another."""
    for each in (yield from overloads(context, old)):
        yield from _move(context, each, new)


def drop_functions(context: SchemaContext, statement: routines.DropFunction) -> Coro[None]:
    """Execute DROP FUNCTION. Raises 42883, 42725 or 2BP01."""
    for each in statement.signatures:
        try:
            routine = yield from find_function(context, each)
        except SqlError as error:
            if not statement.if_exists or error.state not in ("42883", "42704", "0A000"):
                raise
            context.state.session.notify(f"{error.message}, skipping")
        else:
            yield from drop_function(context, routine, statement.cascade)


def drop_named(context: SchemaContext, name: str) -> Coro[None]:
    """Drop all functions of one name, with CASCADE."""
    for each in (yield from overloads(context, name)):
        yield from drop_function(context, each, cascade=True)


def _calls(text: str, name: str, parse: Callable[[str], object] = parse_stored_expression) -> bool:
    return bare_name(name).lower() in text.lower() and name in _called_names(parse(text))


def _called_names(tree: object) -> list[str]:
    names = (each.name for each in find_nodes(tree, ast.Call) if not is_temporary(each.name))
    return [each for name in names for each in PUBLIC_PATH.candidates(name)]


def used_functions(owner: Table | View) -> list[str | int]:
    """Return the names that the texts of a table or a view call, and the ids of the functions of its triggers."""
    if isinstance(owner, View):
        return [*_called_names(parse_view_query(owner.text))]
    texts = (*(each.default_text for each in owner.columns), *(each.condition for each in owner.triggers))
    trees = tuple(map(parse_stored_expression, filter(None, texts)))
    return [*_called_names(trees), *(each.routine_id for each in owner.triggers)]


def _named_by(context: SchemaContext, name: str, routine_id: int = 0) -> Coro[tuple[Sequence[Table], Sequence[View]]]:
    """Return the tables and the views whose texts call a name, and the tables with triggers for a function."""
    tables = yield from find_by_term(context.transaction, TABLES, used_functions, name)
    tables += yield from find_by_term(context.transaction, TABLES, used_functions, routine_id)
    views = yield from find_by_term(context.transaction, VIEWS, used_functions, name)
    return list({each.name: each for each in tables}.values()), views


def drop_function(context: SchemaContext, routine: Routine, cascade: bool) -> Coro[None]:
    """Drop a function. The triggers, defaults and views that use it need `cascade`. Raises 2BP01."""
    name, subject = routine.name, f"drop function {routine.name}"
    tables, views = yield from _named_by(context, name, routine.id)
    yield from _replace(context, name, routine.id, None)
    has_namesakes = bool((yield from overloads(context, name)))
    for view in views:
        if not has_namesakes or isinstance((yield from meaning_or_error(context, view.text)), SqlError):
            if not cascade:
                raise dependency_error(subject, f"view {view.name}", -1)
            yield from drop_view(context, view.name)
    for old in tables:
        triggers = (
            each
            for each in old.triggers
            if each.routine_id != routine.id and (has_namesakes or not _calls(each.condition, name))
        )
        columns = (
            replace(each, default_text="") if not has_namesakes and _calls(each.default_text, name) else each
            for each in old.columns
        )
        if (new := replace(old, triggers=tuple(triggers), columns=tuple(columns))) != old:
            if not cascade:
                raise dependency_error(subject, f"a trigger or a default of table {old.name}", -1)
            context.save(old, new)


def _type_oids(routine: Routine) -> list[int]:
    return [routine.result_oid, *(each.type_oid for each in routine.parameters)]


def _signature_oids(found: Overloads) -> list[int]:
    return [oid for each in found.routines for oid in _type_oids(each)]


def callers_through_type(context: SchemaContext, oids: Sequence[int]) -> Coro[list[str]]:
    """Return the names of the views and tables that call a function which takes or returns one of these types."""
    names: list[str] = []
    for oid in oids:
        for found in (yield from find_by_term(context.transaction, OVERLOADS, _signature_oids, oid)):
            tables, views = yield from _named_by(context, found.name)
            names += [each.name for each in tables] + [each.name for each in views]
    return names


def drop_users_of_type(context: SchemaContext, oids: Sequence[int], cascade: bool, subject: str) -> Coro[None]:
    """Drop the functions that take or return one of these types with `cascade`, and otherwise raise 2BP01."""
    users: dict[int, Routine] = {}
    for oid in oids:
        for found in (yield from find_by_term(context.transaction, OVERLOADS, _signature_oids, oid)):
            users |= {each.id: each for each in found.routines if oid in _type_oids(each)}
    for each in users.values():
        if not cascade and not is_temporary(each.name):  # Another session's function must not hold up a change.
            raise dependency_error(subject, f"function {each.name}", -1)
        yield from drop_function(context, each, cascade=True)
