"""The texts of stored functions and of triggers, as pg_dump and psql ask for them."""

from collections.abc import Callable

from argosy.sql.base.lexical import quote_text
from argosy.sql.base.system.names import quote_name
from argosy.sql.base.system.qualified import bare_name, path_items, qualified_name, schema_of
from argosy.sql.storage.routines import Routine, RoutineParameter
from argosy.sql.system.context import SystemContext
from argosy.sql.system.functions.lookup import routine_name, type_name
from argosy.sql.system.printing.definitions import qualified_source

_MODE_WORDS = {"o": "OUT ", "b": "INOUT ", "v": "VARIADIC "}


def _source(context: SystemContext, stored: str) -> str:
    return qualified_source(stored, context.objects.public_routines if context.qualifies_names else None)


def _parameter(context: SystemContext, parameter: RoutineParameter, with_default: bool) -> str:
    name = f"{quote_name(parameter.name)} " if parameter.name else ""
    default = f" DEFAULT {_source(context, parameter.default)}" if with_default and parameter.default else ""
    return f"{_MODE_WORDS.get(parameter.mode, '')}{name}{type_name(context, parameter.type_oid)}{default}"


def arguments(context: SystemContext, routine: Routine, with_defaults: bool = True) -> str:
    """Return the list of parameters."""
    return ", ".join(_parameter(context, each, with_defaults) for each in routine.parameters if each.mode != "t")


def result(context: SystemContext, routine: Routine) -> str:
    """Return what follows RETURNS."""
    if columns := [_parameter(context, each, False) for each in routine.parameters if each.mode == "t"]:
        return f"TABLE({', '.join(columns)})"
    return f"{'SETOF ' * routine.returns_set}{type_name(context, routine.result_oid)}"


def definition(context: SystemContext, routine: Routine) -> str:
    """Return the statement that creates a function."""
    flags = [routine.volatility.upper()] * (routine.volatility != "volatile") + ["STRICT"] * routine.strict
    lines = [
        f"CREATE OR REPLACE FUNCTION {quote_name(qualified_name(routine.name))}({arguments(context, routine)})",
        f"RETURNS {result(context, routine)}",
        f"LANGUAGE {routine.language}",
        " ".join(flags),
    ]
    for name, value in routine.settings:
        values = path_items(value) if name == "search_path" else [value]
        lines.append(f"SET {name} TO {', '.join(map(quote_text, values or ['']))}")
    quote = "$function"
    while quote in routine.body:
        quote += "x"
    return "\n ".join(filter(None, lines)) + f"\nAS {quote}${routine.body}{quote}$\n"


def is_visible(context: SystemContext, routine: Routine) -> bool:
    """Return whether a function's bare name and its types stand for it."""
    signature = bare_name(routine.name), routine.input_oids
    rivals = [
        each for each in context.objects.routines.values() if (bare_name(each.name), each.input_oids) == signature
    ]
    found = (each for schema in context.path.searched(False) for each in rivals if schema_of(each.name) == schema)
    return next(found, None) is routine


def trigger_definition(context: SystemContext, oid: int, pretty: bool = False) -> str | None:
    """Return the statement that creates a trigger."""
    if oid not in context.objects.triggers:
        return None
    table, trigger = context.objects.triggers[oid]
    columns = ", ".join(
        quote_name(table.source.columns[at].name) for at in table.source.positions_of(trigger.column_ids)
    )
    events = " OR ".join(each + f" OF {columns}" * (each == "UPDATE" and bool(columns)) for each in trigger.events)
    return (
        f"CREATE TRIGGER {quote_name(trigger.name)} {'BEFORE' if trigger.is_before else 'AFTER'} {events} "
        f"ON {context.spell(table.stored_name) if pretty else table.text(qualified=True)} "
        f"FOR EACH {'ROW' if trigger.for_each_row else 'STATEMENT'} "
        + (trigger.condition and f"WHEN ({_source(context, trigger.condition)}) ")
        + f"EXECUTE FUNCTION {routine_name(context, context.objects.routine_of(trigger))}"
        + f"({', '.join(map(quote_text, trigger.arguments))})"
    )


def for_stored(
    describe: Callable[[SystemContext, Routine], object], builtin: Callable[[SystemContext, int], object]
) -> Callable[[SystemContext, int], object]:
    """Return the system function that describes a stored function, or else a built-in one."""

    def call(context: SystemContext, oid: int) -> object:
        routine = context.objects.routines.get(oid)
        return builtin(context, oid) if routine is None else describe(context, routine)

    return call
