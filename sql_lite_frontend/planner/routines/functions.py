"""The stored functions of a catalog version, with the present definitions of their types."""

import re
from collections.abc import Container, Iterable, Iterator
from dataclasses import dataclass
from functools import cached_property
from itertools import chain

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.enums import enum_of
from argosy.sql.base.datatypes.pg_types import TYPES_BY_NAME, pg_type_of, type_of_oid
from argosy.sql.base.datatypes.user_types import record_type
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.session_use import READS_SETTINGS, SEQUENCE_READS, SETTING, UNKNOWN_USE, SessionUse, combined
from argosy.sql.base.system.qualified import SearchPath, bare_name, written_name
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.parser import ast
from argosy.sql.parser.utility.block_ast import Program
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.storage.catalog import Schema, View
from argosy.sql.storage.catalog_dependency import dependency_of
from argosy.sql.storage.key_encoding import extension_key
from argosy.sql.storage.mirror.sections import OVERLOADS, VIEWS
from argosy.sql.storage.routines import Routine, Trigger
from argosy.txn.client.transaction import KvTransaction
lazy from argosy.sql.base.system.extensions import EXTENSION_FUNCTIONS
lazy from argosy.sql.base.system.names import parse_name, quote_name
lazy from argosy.sql.parser.stored import parse_postgres_expression, parse_stored_program, postgres_source
lazy from argosy.sql.planner.stored.enums import load_types, references_in, resolve_enums, resolve_types, resolved_type
lazy from argosy.sql.planner.stored.expressions import parse_stored_expression
lazy from argosy.sql.planner.stored.paths import find_uses, uses_in, with_names
lazy from argosy.sql.planner.stored.views import parse_view_query
lazy from argosy.sql.storage.namespaces import RELATIONS, find_name

TRIGGER, VOID, ANY_RECORD = (TYPES_BY_NAME[each] for each in ("trigger", "void", "record"))
_LIKE = re.compile(r"(.*?)(?<!\s)\s*+%\s*(type|rowtype)\s*(\[\s*\])?", re.IGNORECASE | re.DOTALL)


@dataclass(frozen=True, eq=False)
class Function:
    """A function with the `types` of its parameters, and their `defaults` by position.

    The `result` of a trigger function, and of one whose caller lists its columns, is `record`.
    """

    routine: Routine
    types: tuple[TypeInfo, ...]
    defaults: dict[int, ast.Expression]
    result: TypeInfo

    @cached_property
    def program(self) -> Program:
        """The parsed body."""
        return program_of(self.routine)

    def __str__(self) -> str:
        inputs = (each for each, own in zip(self.types, self.routine.parameters, strict=True) if own.mode in "ibv")
        return f"{quote_name(self.routine.name)}({','.join(pg_type_of(each, True).sql_name for each in inputs)})"


def program_of(routine: Routine) -> Program:
    """Parse the body of a function. One in SQL sees only its input parameters. Raises SqlError."""
    result = {TRIGGER.oid: "trigger", VOID.oid: "void"}.get(routine.result_oid, "value")
    if routine.outputs or routine.returns_set:
        result = " ".join(("out",) * bool(routine.outputs) + ("set",) * routine.returns_set)
    names = tuple(each.name for each in routine.parameters if routine.language != "sql" or each.mode in "ibv")
    return parse_stored_program(routine.language, routine.body, bare_name(routine.name), names, result)


def condition_of(trigger: Trigger) -> Program:
    """Return the program that evaluates the WHEN of a trigger. Its parameters are NEW and OLD."""
    body = f"BEGIN RETURN ({postgres_source(trigger.condition)}); END"
    return parse_stored_program("plpgsql", body, "", ("new", "old"), "value")


class Functions:
    """All functions, by stored name and by id. `replaced` has their names that belong to a missing extension too."""

    def __init__(self, functions: list[Function], replaced: Container[str], views: Iterable[View]) -> None:
        self._views: dict[str, list[View]] = {}
        for view in views:
            self._views.setdefault(bare_name(view.name), []).append(view)
        self.replaced = replaced
        self.by_id = {each.routine.id: each for each in functions}
        self.by_name: dict[str, list[Function]] = {}
        for each in functions:
            self.by_name.setdefault(each.routine.name, []).append(each)
        self.bare_names = frozenset(map(bare_name, self.by_name))

    def needs_order(self, program: Program) -> bool:
        """Return whether a program may use a table, read a sequence or send a notice, also through its calls."""
        called = set(map(bare_name, program.calls))
        return program.needs_order or not called.isdisjoint(self.bare_names) or bool(called & SEQUENCE_READS)

    def session_use(self, program: Program, is_volatile: bool) -> SessionUse:
        """Return the settings and sequences that a program may use, also through its calls.

        A function counts as volatile here unless it `is_stable`.
        """
        try:
            callees = [(each.program, each.routine.volatility == "volatile") for each in self._callees(program)]
        except SqlError:  # Only a call reports an invalid body.
            return UNKNOWN_USE
        uses = []
        for body, may_write in [(program, is_volatile), *callees]:
            uses.append(body.session_use)
            if body.needs_order:  # Views, defaults, triggers and EXECUTE can hide further calls.
                uses.append(UNKNOWN_USE if may_write else READS_SETTINGS)
        return combined(uses)

    def is_stable(self, function: Function) -> bool:
        """Return whether a function is not volatile, and neither it nor any that it may call acts as if it were."""
        if function.routine.volatility == "volatile":
            return False
        builtins = rules_of(Dialect.POSTGRES).functions
        try:
            for each in chain([function], self._callees(function.program)):
                called = self._calls(each.program)
                if called & SEQUENCE_READS or (each.routine.volatility == "volatile" and not self._only_computes(each)):
                    return False
                if any(map(builtins.is_volatile, called)):
                    return False
        except SqlError:  # Only a call reports an invalid body.
            return False
        return True

    def _only_computes(self, function: Function) -> bool:
        return self.keeps_settings(function.program) and not (function.program.needs_order or _hides_calls(function))

    def keeps_settings(self, program: Program) -> bool:
        """Return whether a program is sure to change no setting, also through its calls.

        Any use of a table counts as a change, because a view, a default or a trigger can hide one.
        """
        try:
            callees = list(self._callees(program))
        except SqlError:  # Only a call reports an invalid body.
            return False
        bodies = program, *(each.program for each in callees)
        changed = combined(each.session_use for each in bodies).changed
        may_hide = any(each.uses_tables for each in bodies) or any(map(_hides_calls, callees))
        return not may_hide and all(each.kind != SETTING for each in changed)

    def trigger_keeps_settings(self, trigger: Trigger) -> bool:
        """Return whether neither the function of a trigger nor its WHEN can change a setting."""
        try:
            programs = [self.by_id[trigger.routine_id].program, *([condition_of(trigger)] if trigger.condition else [])]
        except SqlError:  # Only a call reports an invalid body.
            return False
        return all(map(self.keeps_settings, programs))

    def refutes_steadiness(self, function: Function) -> bool:
        """Return whether a statement that calls a function cannot have fixed values."""
        if function.routine.volatility != "volatile":
            return not self.is_stable(function)
        return not self.keeps_settings(function.program)  # Its own calls get no slot.

    def _calls(self, program: Program) -> set[str]:
        """Return the bare names of the functions that a program calls itself, or through the views that it reads."""
        calls, pending, seen = set(program.calls), set(program.relations), set[str]()
        while pending:
            seen.add(name := pending.pop())
            for view in self._views.get(name, ()):
                calls.update(each.name for each in find_nodes(parse_view_query(view.text), ast.Call))
                pending |= set(map(bare_name, view.dependencies)) - seen
        return set(map(bare_name, calls))

    def _callees(self, program: Program) -> Iterator[Function]:
        """Yield the functions that a program may call at any depth. Raises SqlError for an invalid body."""
        pending = [program]
        seen: set[str] = set()
        while pending:
            called = (self.bare_names & self._calls(pending.pop())) - seen
            seen |= called
            for each in self.by_id.values() if called else ():
                if bare_name(each.routine.name) in called:
                    yield each
                    pending.append(each.program)


def _hides_calls(function: Function) -> bool:
    """Return whether the defaults of a function's parameters make calls, which no caller's body shows."""
    return bool(find_nodes(tuple(function.defaults.values()), ast.Call))


def load_functions(schema: Schema, transaction: KvTransaction) -> Coro[Functions]:
    """Return the functions of a catalog version."""
    return schema.derived(transaction, _read_functions)


def _read_functions(schema: Schema, transaction: KvTransaction) -> Coro[Functions]:
    entries = (yield from dependency_of(transaction).section(transaction, OVERLOADS)).entries()
    routines = [each for entry in sorted(entries, key=lambda entry: entry.key) for each in entry.descriptor.routines]
    oids = {oid for each in routines for oid in (each.result_oid, *(own.type_oid for own in each.parameters))}
    infos = {oid: ANY_RECORD.info if oid == TRIGGER.oid else type_of_oid(oid) for oid in sorted(oids)}
    texts = {
        own.default: parse_stored_expression(own.default) for each in routines for own in each.parameters if own.default
    }
    references = [*filter(None, map(enum_of, infos.values())), *references_in(tuple(texts.values()))]
    named = (yield from load_types(references, schema, transaction)) if references else []
    functions = []
    for each in routines:
        types = tuple(resolved_type(infos[own.type_oid], named) for own in each.parameters)
        defaults = {
            at: resolve_enums(texts[own.default], named) for at, own in enumerate(each.parameters) if own.default
        }
        result = resolved_type(infos[each.result_oid], named)
        if len(outputs := each.outputs) > 1:
            names = (each.parameters[at].name or f"column{number}" for number, at in enumerate(outputs, 1))
            result = record_type(zip(names, (types[at] for at in outputs), strict=True)).info
        functions.append(Function(each, types, defaults, result))
    shared = sorted(EXTENSION_FUNCTIONS.keys() & {bare_name(each.name) for each in routines})
    keys = tuple(extension_key(EXTENSION_FUNCTIONS[each]) for each in shared)
    created = (yield from schema.read(transaction, keys)) if keys else []
    replaced = {name for name, stored in zip(shared, created, strict=True) if stored is None}
    views = []
    if any(each.volatility != "volatile" for each in routines):  # Only such a function can be stable.
        views = [
            each.descriptor for each in (yield from dependency_of(transaction).section(transaction, VIEWS)).entries()
        ]
    return Functions(functions, replaced, views)


def stored_names(schema: Schema, transaction: KvTransaction) -> Coro[frozenset[str]]:
    """Return the bare names of all functions. Unlike `load_functions`, this parses and resolves nothing."""
    entries = (yield from dependency_of(transaction).section(transaction, OVERLOADS)).entries()
    return frozenset(bare_name(each.descriptor.name) for each in entries)


def find_type(text: str, path: SearchPath, schema: Schema, transaction: KvTransaction) -> Coro[TypeInfo]:
    """Return the type that a text names, also with %TYPE or %ROWTYPE. Raises 42704, 42703 and others."""
    name, like, brackets = match.groups("") if (match := _LIKE.fullmatch(text)) else (text, "", "")
    column = ""
    if like.lower() == "type":
        name, _, column = name.rpartition(".")
    view = None
    if like and name:
        stored = yield from find_name(schema, transaction, path, RELATIONS, written_name(*parse_name(name)))
        view = yield from schema.view(transaction, stored)
    if view is None:
        found = yield from _named_type(name, path, schema, transaction)
    else:
        found = record_type((each.name, each) for each in view.columns).info
    if column:
        members = {each.name: each for each in getattr(found.declared, "members", ())}
        if (member := members.get(parse_name(column)[1])) is None:
            raise SqlError("42703", f"column {column} of {name} does not exist")
        found = TypeInfo(member.type, True, member.declared)
    return found._replace(type=found.type.array) if brackets and found.type is not Type.ANY else found


def _named_type(name: str, path: SearchPath, schema: Schema, transaction: KvTransaction) -> Coro[TypeInfo]:
    try:
        cast = parse_postgres_expression(f"CAST(NULL AS {name})")
        cast = with_names(cast, (yield from find_uses(uses_in(cast), path, schema, transaction)))
        cast, _ = yield from resolve_types(cast, (), schema, transaction)
    except SqlError as error:
        error.offset = None
        raise
    if not isinstance(cast, ast.Cast):
        raise SqlError("42601", f'invalid type name "{name[:63]}"')
    return TypeInfo(cast.type, True, cast.declared)
