"""The functions that use a sequence or the session, such as `nextval` and `set_config`.

A statement that calls them runs on a stack, on which they wait for their requests (sql_lite_frontend/base/stacks.py).
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property, partial

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.lexical import quote_identifier, quote_unless_plain
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.session_use import use_of_call
from argosy.sql.base.settings import SETTINGS, checked_value, find_setting
from argosy.sql.base.system.qualified import PUBLIC_PATH, qualified_name
from argosy.sql.executor.privileges import is_limited, limited_access
from argosy.sql.executor.session_state import AT_COMMIT, LAST_SEQUENCE
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.undo import Effect
from argosy.sql.functions.session import SESSION_FUNCTIONS
from argosy.sql.planner.plan import NO_PLAN, PreparedPlan
from argosy.sql.storage.catalog import Schema, Sequence
from argosy.sql.storage.counters import Counter, sequence_counter
from argosy.txn.access.privileges import SELECT, UPDATE, USAGE
lazy from argosy.sql.executor.generation.keys import require_sequence
lazy from argosy.sql.executor.subquery import LazySubquery
lazy from argosy.sql.executor.system.context import StatementContext
lazy from argosy.sql.planner.routines.functions import Function
lazy from argosy.sql.planner.stored.defaults import name_in_public, object_name

SINGLE_DRAWS = 4  # A statement draws this many values of a sequence one by one, before it draws ahead.
_UNSTEADY = frozenset(("set_config", "currval", "lastval"))


@dataclass(slots=True)
class _Drawn:
    """A sequence of which a statement has `used` some values, as it was after a number of `sequence_changes`."""

    sequence: Sequence
    counter: Counter
    sequence_changes: int
    used: int = 0


class SessionCalls:
    """The calls of one statement. It has a method for each of SESSION_FUNCTIONS."""

    def __init__(self, schema: Schema, state: TransactionState, prepared: PreparedPlan = NO_PLAN) -> None:
        if prepared.hidden_table and state.session.settings.value("row_security") == "off":
            message = f'query would be affected by row-level security policy for table "{prepared.hidden_table}"'
            raise SqlError("42501", message)  # pg_dump relies on this, so that a dump never lacks rows.
        self._prepared = prepared
        self._schema = schema
        self._state = state
        self._stack = state.statement.stack or state.workspace.new_stack()
        self._path = PUBLIC_PATH
        self._sequence_changes = state.statement.sequence_changes
        self._earlier_renames = len(state.statement.sequence_renames)
        self._names: dict[str, str] = {}  # the stored names of the sequences, by the texts that name them
        self._drawn: dict[str, _Drawn] = {}
        self._permitted: set[tuple[str, str]] = set()  # the sequences and privileges that were checked

    def run[T](self, body: Coro[T]) -> Coro[T]:
        """Run a statement on its stack, which is that of the outer statement if there is one."""
        state = self._state
        self._path = yield from state.search_path(self._schema)
        if self._prepared.calls_routines:
            state.scope.commits = True
        statement = state.statement
        outer_counters = set(statement.drawn_ahead)
        outer_functions, outer_stack = statement.session_functions, statement.stack
        statement.session_functions = self._call_in_join if self._prepared.contested_settings.used else self._call
        statement.stack = self._stack if self._prepared.may_wait else outer_stack
        try:
            return (yield from body if statement.stack is outer_stack else self._stack.run(body))
        finally:
            statement.session_functions, statement.stack = outer_functions, outer_stack
            for counter in statement.drawn_ahead.keys() - outer_counters:
                state.put_back(counter)

    def _sequence(self, text: str, privileges: str) -> _Drawn:
        name = self._names.get(text) or self._names.setdefault(text, self._sequence_name(object_name(text)))
        changes = self._state.statement.sequence_changes
        drawn = self._drawn.get(name)
        if drawn is None or drawn.sequence_changes != changes:
            sequence = None if changes == self._sequence_changes else self._stack.wait(self._present_sequence(name))
            if sequence is None and drawn is not None:  # One that was dropped keeps its definition.
                sequence = drawn.sequence
            sequence = sequence or self._stack.wait(require_sequence(name, self._schema, self._state.transaction))
            drawn = self._drawn[name] = _Drawn(sequence, sequence_counter(sequence), changes)
        if privileges and (name, privileges) not in self._permitted and is_limited(self._state):
            access = self._schema.access or self._stack.wait(limited_access(self._schema, self._state))
            assert access is not None, "the user is limited"
            access.require(access.record("sequence", drawn.sequence), privileges)
        self._permitted.add((name, privileges))
        return drawn

    def _present_sequence(self, name: str) -> Coro[Sequence | None]:
        """Read the sequence that was called `name` when the statement began. Raises 55006."""
        schema, transaction = Schema(caching=False), self._state.transaction
        present_name = name
        for old_name, new_name in self._state.statement.sequence_renames[self._earlier_renames :]:
            if old_name == present_name:
                present_name = new_name
        # In PostgreSQL, a literal would mean the renamed sequence, and a computed name the other one.
        if present_name != name and (yield from schema.sequence(transaction, name)) is not None:
            message = f"sequence {name} was replaced while a running statement uses its name"
            raise SqlError("55006", message, hint="rename the sequences in a statement of their own")
        return (yield from schema.sequence(transaction, present_name))

    def _as_altered(self, sequence: Sequence) -> Sequence:
        """Return a sequence with the changes that the statement's code has made to it."""
        if self._state.statement.sequence_changes == self._sequence_changes:
            return sequence
        return self._sequence(quote_identifier(qualified_name(sequence.name)), privileges="").sequence

    def _sequence_name(self, written: str) -> str:
        """Return the stored name of the first such sequence along the search path, or else one that none has."""
        names = [*self._path.candidates(written), *filter(None, [name_in_public(written)])]
        for name in names if len(names) > 1 else ():
            if self._stack.wait(self._schema.sequence(self._state.transaction, name)) is not None:
                return name
        return names[-1] if names else SEPARATOR + written

    @cached_property
    def system(self) -> "StatementContext":
        """The context of PostgreSQL's system tables and functions."""
        return StatementContext(self._schema, self._state, self._stack, self._path, self._as_altered)

    def _call(self, name: str, *arguments: Value) -> Value:
        state, stack, calls = self._state, self._stack, self._state.session.calls
        if name == "unsteady_calls":
            return state.session.unsteady_calls
        if name == "subquery":
            (run,) = arguments
            return stack.wait(run.result()) if isinstance(run, LazySubquery) else run
        if name in ("routine", "stable_routine"):
            function, values = arguments
            return self._call_routine(function, values, is_stable=name == "stable_routine")
        if name in _UNSTEADY:
            state.session.unsteady_calls += 1
        if arguments == ("pg_trigger_depth",) and name == "system_function":
            return state.statement.trigger_depth
        if calls is not None and (result := calls.call(name, arguments, state, stack)) is not NotImplemented:
            return result
        if name not in _FUNCTIONS:
            raise SqlError("0A000", f"{name} is supported only on a PostgreSQL connection")
        return _FUNCTIONS[name](self, *arguments)

    def _call_in_join(self, name: str, *arguments: Value) -> Value:
        """Call like `_call`. Raises 0A000 if that changes a setting on which the rows of a join's input depend."""
        before = self._state.session.settings
        result = self._call(name, *arguments)
        for each in (key.removeprefix(AT_COMMIT) for key in self._state.session.settings.changed_since(before)):
            if use_of_call("set_config", each).conflicts_with(self._prepared.contested_settings):
                message = f"cannot change {each} in a statement whose join may read it before or after the change"
                raise SqlError("0A000", message, hint="change the setting in a statement of its own")
        return result

    def _call_routine(self, function: "Function", values: Row, is_stable: bool) -> Value:
        """Call a stored function. Raises 0A000 if the plan relies on it to keep the settings, and it does not."""
        session = self._state.session
        assert session.code is not None, "a session can run functions"
        if function.routine.volatility == "volatile":
            session.unsteady_calls += 1
        before = session.settings
        result = self._stack.wait(session.code.call(function, values, self._schema, self._state))
        if is_stable and session.settings.changed_since(before):
            message = f"function {function} is not VOLATILE, and cannot change a setting in this way"
            raise SqlError("0A000", message, hint="declare it VOLATILE")
        return result

    # -- The functions -----------------------------------------------------------------------------------------------

    def nextval(self, name: str, privileges: str = USAGE + UPDATE) -> int:
        """Return the next value of a sequence. The user needs one of the `privileges`, if there are any."""
        drawn = self._sequence(name, privileges)
        drawn_ahead = self._state.statement.drawn_ahead
        values = drawn_ahead.get(drawn.counter)
        if not values:
            count = 1 if drawn.used < SINGLE_DRAWS else 3 * drawn.used
            values = self._stack.wait(self._state.take_values(drawn.counter, count))
        value = values[0]
        drawn_ahead[drawn.counter] = values[1:]
        drawn.used += 1
        self._state.session.note_drawn(drawn.sequence.id, value)
        return value

    def setval(self, name: str, value: int, used: bool = True) -> int:
        """Move a sequence, so that `nextval` returns the value after `value` or, unless `used`, `value` itself."""
        drawn = self._sequence(name, UPDATE)
        sequence = drawn.sequence
        self._state.require_writable(sequence.name)
        if not sequence.minimum <= value <= sequence.maximum:
            limits = f"{sequence.minimum} to {sequence.maximum}"
            raise SqlError("22003", f"{value} is out of range for sequence {sequence.name} ({limits})")
        counter = drawn.counter
        self._state.put_back(counter)
        move = partial(self._state.session.counters.set, counter, value, used)
        self._stack.wait(self._state.change_counter(counter, move))
        calls = self._state.statement.setval_calls
        calls[sequence.id] = calls.get(sequence.id, 0) + 1
        if used:
            self._state.undo.put(Effect.DRAWN_VALUES, self._state.session.drawn, sequence.id, value)
        return value

    def currval(self, name: str) -> int:
        """Return the value that this session last got from a sequence."""
        sequence = self._sequence(name, USAGE + SELECT).sequence
        value = self._state.session.drawn.get(sequence.id)
        if value is None:
            raise SqlError("55000", f"this connection has not yet called nextval for sequence {sequence.name}")
        return value

    def lastval(self) -> int:
        """Return the result of `currval` for the sequence from which this session drew last."""
        drawn = self._state.session.drawn
        if LAST_SEQUENCE not in drawn:
            raise SqlError("55000", "this connection has not yet called nextval")
        return drawn[drawn[LAST_SEQUENCE]]

    def last_insert_rowid(self) -> int:
        """Return the integer key of the row that this session inserted last, or 0."""
        return self._state.session.last_row_id

    def pg_get_serial_sequence(self, table_name: str, column_name: str) -> str | None:
        """Return the name of the sequence that a column owns, in the form that `nextval` takes."""
        written = object_name(table_name)
        name = name_in_public(written) or PUBLIC_PATH.candidates(written)[0]
        table = self._stack.wait(self._schema.table(self._state.transaction, name))
        if table is None:
            raise SqlError("42P01", f"table {name[:80]} does not exist")
        column = next((each for each in table.visible_columns if each.name == column_name), None)
        if column is None:
            raise SqlError("42703", f"column {column_name[:80]} does not exist in table {name}")
        return quote_unless_plain(qualified_name(column.sequence)) if column.sequence else None

    def pg_notify(self, channel: str | None, payload: str | None) -> str:
        """Send a notification at the commit."""
        self._state.notify(channel or "", payload or "")
        return ""

    def set_config(self, name: str, value: str, local: bool) -> str:
        """Change a setting, as SET does, and return its new value."""
        value = checked_value(name.lower(), value)
        self._state.session.assign(name.lower(), value, local, self._state)
        return value

    def current_setting(self, name: str, missing_ok: bool = False) -> str | None:
        """Return the value of a setting."""
        if missing_ok and name.lower() not in SETTINGS:
            return None
        find_setting(name.lower())
        return self._state.setting(name.lower())


def with_calls[T](body: Coro[T], prepared: PreparedPlan, schema: Schema, state: TransactionState) -> Coro[T]:
    """Run a statement that has not begun, with the functions of the session if its plan uses any."""
    return SessionCalls(schema, state, prepared).run(body) if prepared.uses_session else body


_FUNCTIONS: dict[str, Callable[..., Value]] = {
    "searched_schemas": lambda calls: calls.system.searched_oids(),
    "system": lambda calls: calls.system,
    "system_function": lambda calls, *call: calls.system.call(*call),
    "next_identity": partial(SessionCalls.nextval, privileges=""),
    "pg_notify": SessionCalls.pg_notify,
    **{name: getattr(SessionCalls, name) for name in SESSION_FUNCTIONS},
}
