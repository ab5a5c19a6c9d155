"""The steps of PL/pgSQL. A step returns None to go on, or the `Jump` or `Return` that leaves the steps around it."""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack
from itertools import chain

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.records import RECORD, RowValue
from argosy.sql.base.datatypes.pg_types import named_type, pg_type_of
from argosy.sql.base.datatypes.user_types import composite_of, domain_of, record_type
from argosy.sql.base.errors import SqlError, shown
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.system.conditions import CONDITIONS
from argosy.sql.base.system.named_oid import FIRST_OBJECT_OID
from argosy.sql.base.system.qualified import bare_name, schema_of
from argosy.sql.base.types import TypeInfo
from argosy.sql.base.wording import reworded
from argosy.sql.executor.recovery import Recovery
from argosy.sql.executor.spill.spool import Spool
from argosy.sql.expression.nodes import Constant, Operation
from argosy.sql.parser.utility import block_ast as pl
from argosy.sql.parser.utility.block_ast import Body, Target
from argosy.sql.planner.binding.coercion import to_result
from argosy.sql.planner.routines.functions import Function
from argosy.sql.session.routines.evaluation import TEXT, UNASSIGNED, Evaluator, info_of
from argosy.sql.session.routines.nesting import LoopQuery, Output

BOOL, INT4, INT8, OID = (named_type(each).info for each in ("bool", "int4", "int8", "oid"))
Leaving = pl.Jump | pl.Return | None

MESSAGE_CHARS_MAX = 16_384
# No handler may hide an unsupported feature, a conflict, a limit or a cancellation.
_UNCAUGHT_STATES = ("0A", "08", "40", "53", "54", "57", "XX")
_NOT_AMONG_OTHERS = ("57014", "P0004")
_DIAGNOSTIC_FIELDS = {
    "pg_exception_detail": "detail",
    "pg_exception_context": "context",
    "column_name": "column",
    "constraint_name": "constraint",
    "pg_datatype_name": "datatype",
}


def _rows(output: Output) -> Iterable[Row]:
    return chain.from_iterable(output.rows.batches()) if isinstance(output.rows, Spool) else output.rows


class Interpreter(Evaluator):
    """One run of a program.

    RETURN converts its value to `result_type`, and leaves it in `result`. RETURN NEXT and RETURN QUERY add to `rows`.
    Without `rows`, a function in SQL takes the first row of its query. `outputs` has the slots of the OUT parameters.
    """

    result: Value = None
    result_type = UNASSIGNED
    rows: Spool | None = None
    outputs: tuple[int, ...] = ()
    _row_count = 0
    _handled: SqlError | None = None

    def start(self) -> Coro[Leaving]:
        """Run the program."""
        self.values[self.program.found], self.types[self.program.found] = False, BOOL
        self._row_count = 0
        return self._block(self.program.block)

    def output_value(self) -> Value:
        """Return the result that the OUT parameters make up."""
        values = [self.values[each] for each in self.outputs]
        return values[0] if len(values) == 1 else RowValue(values)

    def _body(self, body: Body) -> Coro[Leaving]:
        for step in body:
            if (leaving := (yield from _STEPS[type(step)](self, step))) is not None:
                return leaving
        return None

    def _block(self, block: pl.Block) -> Coro[Leaving]:
        for each in block.variables:
            yield from self._declare(each)
        leaving = yield from (self._guarded(block) if block.handlers else self._body(block.body))
        return None if isinstance(leaving, pl.Jump) and block.label and leaving.label == block.label else leaving

    def _declare(self, variable: pl.Declaration) -> Coro[None]:
        slot, kind = variable.slot, variable.type
        self.values[slot] = None
        if kind == "" or kind in self.records:
            self.records.add(slot)
            self.types[slot] = UNASSIGNED
        else:
            self.types[slot] = self.types[kind] if isinstance(kind, int) else (yield from self.find_type(kind))
        if variable.not_null:
            self.required[slot] = variable.name
        if variable.value is not None or variable.not_null or domain_of(self.types[slot]):
            value, given = (None, UNASSIGNED) if variable.value is None else (yield from self.evaluate(variable.value))
            yield from self.store(Target(slot), value, given)

    def _guarded(self, block: pl.Block) -> Coro[Leaving]:
        def handlers_of(error: SqlError) -> list[Body]:
            return [body for states, body in block.handlers if _is_caught(error, states)]

        with Recovery(self.state, lambda error: bool(handlers_of(error))) as recovery:
            return (yield from self._body(block.body))
        assert recovery.error is not None, "the body has failed"
        handler = handlers_of(recovery.error)[0]
        outer = self._handled
        self._handled = recovery.error
        yield from self.reload()
        for slot, item in enumerate(("returned_sqlstate", "message_text"), block.error_slot):
            self.values[slot], self.types[slot] = _diagnostic(self._handled, item), TEXT
        try:
            return (yield from self._body(handler))
        finally:
            self._handled = outer

    def _assign(self, step: pl.Assign) -> Coro[None]:
        yield from self.store(step.target, *(yield from self.evaluate(step.value)))

    def _if(self, step: pl.If) -> Coro[Leaving]:
        for condition, body in step.branches:
            if condition is None or (yield from self.evaluate(condition, BOOL))[0]:
                return (yield from self._body(body))
        return None

    def _jump(self, step: pl.Jump) -> Coro[Leaving]:
        yield from ()
        return step

    # -- Loops -------------------------------------------------------------------------------------------------------

    def _iterate(self, loop: pl.Loop | pl.For) -> Coro[tuple[bool, Leaving]]:
        """Run the body once. Returns whether the loop ends, and what it then returns."""
        yield from self.state.workspace.pace(1, self.state.transaction)  # A loop must yield even without a body.
        leaving = yield from self._body(loop.body)
        if isinstance(leaving, pl.Jump) and leaving.label in ("", loop.label):
            return leaving.exits, None
        return leaving is not None, leaving

    def _loop(self, step: pl.Loop) -> Coro[Leaving]:
        ends, leaving = False, None
        while not ends and (step.condition is None or (yield from self.evaluate(step.condition, BOOL))[0]):
            ends, leaving = yield from self._iterate(step)
        return leaving

    def _for(self, step: pl.For) -> Coro[Leaving]:
        has_run, ends, leaving = False, False, None
        with ExitStack() as held:
            query = LoopQuery(self.engine, self.state, held)
            items, store = yield from self._items(step, query)
            while True:
                for each in items:
                    yield from store(each)
                    has_run, (ends, leaving) = True, (yield from self._iterate(step))
                    if ends:
                        break
                if ends or not query.has_more:
                    break
                output = yield from query.fetch()
                yield from self.reload()
                items, store = _rows(output), self.row_storer(step.targets, output)
        self.values[self.program.found] = has_run
        return leaving

    def _items(self, step: pl.For, query: LoopQuery) -> Coro[tuple[Iterable[Value], Callable[[Value], Coro[None]]]]:
        """Return what a loop goes through, and the function that assigns an item to its variables."""
        source, target = step.source, step.targets[0]
        if isinstance(source, pl.Range):
            self.types[target.slot] = INT4
            return (yield from self._integers(source)), lambda each: self.store(target, each, INT4)
        if step.is_foreach and isinstance(source, pl.Sql):
            array, kind = yield from self.evaluate(source)
            if array is None:
                raise SqlError("22004", "FOREACH expression must not be null")
            if kind.type.element is None:
                raise SqlError("42804", f"FOREACH expression must yield an array, not type {pg_type_of(kind).sql_name}")
            element = kind._replace(type=kind.type.element)
            if len(step.targets) == 1 or (row := composite_of(kind)) is None:
                return array.items, lambda each: self.store(target, each, element)
            output = Output(
                tuple(each.name for each in row.members), tuple(map(info_of, row.members)), list(array.items), 0
            )
        elif not (output := (yield from self.run(source, None, query))).columns:
            raise SqlError("42601", "FOR needs a statement that returns rows")
        return _rows(output), self.row_storer(step.targets, output)

    def _integers(self, bounds: pl.Range) -> Coro[range]:
        numbers = []
        for each in (bounds.first, bounds.last, bounds.step):
            numbers.append(1 if each is None else (yield from self.evaluate(each, INT4))[0])
        if None in numbers:
            raise SqlError("22004", "a bound or the step of a FOR loop cannot be null")
        (first, last, step), sign = numbers, -1 if bounds.reverse else 1
        if step <= 0:
            raise SqlError("22023", "BY value of FOR loop must be greater than zero")
        return range(first, last + sign, step * sign)

    # -- Statements --------------------------------------------------------------------------------------------------

    def _run(self, step: pl.Run) -> Coro[None]:
        output = yield from self.run(step.source, 1 + step.strict if step.into else 0)
        is_static = isinstance(step.source, pl.Sql)
        if step.into:
            if not output.columns:
                raise SqlError("42601", "INTO used with a command that cannot return data")
            if step.strict and not output.row_count:
                raise SqlError("P0002", "query returned no rows")
            if output.row_count > 1 and (step.strict or (is_static and output.is_write)):
                raise SqlError("P0003", "query returned more than one row")
            yield from self.row_storer(step.into, output)(output.rows[0] if output.row_count else None)
        elif output.columns and not step.discards:
            raise SqlError("42601", "query has no destination for result data", hint="use PERFORM instead of SELECT")
        self._row_count = min(output.row_count, 1) if step.into and is_static else output.row_count
        if is_static and (output.columns or output.is_write):
            self.values[self.program.found] = output.row_count > 0

    def _diagnostics(self, step: pl.Diagnostics) -> Coro[None]:
        calls = self.state.statement.calls
        for target, item in step.items:
            if item == "pg_context":
                yield from self.store(target, "\n".join(map(context_line, calls)), TEXT)
            elif item == "pg_routine_oid":
                oid = FIRST_OBJECT_OID + calls[0].routine.id if isinstance(calls[0], Function) else 0
                yield from self.store(target, oid, OID)
            elif item == "row_count" or self._handled is None:
                yield from self.store(target, self._row_count, INT8)
            else:
                yield from self.store(target, _diagnostic(self._handled, item), TEXT)

    def _text(self, sql: pl.Sql) -> Coro[str | None]:
        value, kind = yield from self.evaluate(sql)
        if value is None:
            return None
        shown = to_result(Constant(value, kind.type, kind.declared))
        if isinstance(shown, Operation) and shown.function:
            value = shown.function(value)
        return self.state.session.shown_value(value, kind)

    def _raise(self, step: pl.Raise) -> Coro[None]:
        if not step.level and self._handled is not None:
            raise self._handled.copy()
        message, options = step.parts[0] if step.parts else None, {}
        for argument, part in zip(step.arguments, step.parts[1:], strict=True):
            text = yield from self._text(argument)
            message = f"{message}{'<NULL>' if text is None else text}{part}"
        for name, each in step.options:
            if (text := (yield from self._text(each))) is None:
                raise SqlError("22004", "RAISE statement option cannot be null")
            options[name] = text
        if step.level == "exception":
            raise _raised(step.level, message, step.condition, options)
        self.state.session.report(step.level, _raised(step.level, message, step.condition, options))

    # -- Results -----------------------------------------------------------------------------------------------------

    def _return(self, step: pl.Return) -> Coro[Leaving]:
        if step.value is not None:
            if step.slot is None:
                value, kind = yield from self.evaluate(step.value)
            else:
                value, kind = self.values[step.slot], self.types[step.slot]
            self.result = value if kind is self.result_type else (yield from self._to_result(value, kind))
        if not step.is_next or self.rows is None:
            return step
        self.rows.append([(self.output_value() if self.outputs else self.result,)])
        return None

    def _to_result(self, value: Value, kind: TypeInfo) -> Coro[Value]:
        given, wanted = composite_of(kind), composite_of(self.result_type)
        if (
            value is not None
            and self.result_type.type is RECORD
            and (not given or (wanted and len(given.members) != len(wanted.members)))
        ):
            raise SqlError("42804", "structure of the result does not match function result type")
        return (yield from self.convert(value, kind, self.result_type))

    def _return_query(self, step: pl.ReturnQuery) -> Coro[Leaving]:
        output = yield from self.run(step.source, 1 if self.rows is None else None)
        types, wanted = list(map(info_of, output.types)), composite_of(self.result_type)
        is_row = self.result_type.type is RECORD and not (
            len(types) == 1 and types[0].type is RECORD and not (wanted and wanted.members[0].type is RECORD)
        )
        if not types or (len(types) > 1 and not is_row):
            raise SqlError("42804", "structure of query does not match function result type")
        kind = record_type(zip(output.columns, types, strict=True)).info if is_row else types[0]
        for row in _rows(output):
            self.result = yield from self._to_result(RowValue(row) if is_row else row[0], kind)
            if self.rows is None:
                break
            self.rows.append([(self.result,)])
            yield from self.state.workspace.pace(1)
        self._row_count, self.values[self.program.found] = output.row_count, output.row_count > 0
        return pl.Return(None) if self.rows is None else None


_STEPS: dict[type, Callable[..., Coro[Leaving]]] = {
    pl.Assign: Interpreter._assign,
    pl.Block: Interpreter._block,
    pl.Diagnostics: Interpreter._diagnostics,
    pl.For: Interpreter._for,
    pl.If: Interpreter._if,
    pl.Jump: Interpreter._jump,
    pl.Loop: Interpreter._loop,
    pl.Raise: Interpreter._raise,
    pl.Return: Interpreter._return,
    pl.ReturnQuery: Interpreter._return_query,
    pl.Run: Interpreter._run,
}


def _raised(level: str, message: str | None, condition: str, options: Mapping[str, str]) -> SqlError:
    """Return the error or the notice of RAISE. Raises 42704 for an unknown ERRCODE."""
    fields = {name: text[:MESSAGE_CHARS_MAX] for name, text in options.items()}
    code, hint = fields.pop("errcode", condition), fields.pop("hint", "")
    state = CONDITIONS.get(code, code) or {"exception": "P0001", "warning": "01000"}.get(level, "00000")
    if not re.fullmatch("[0-9A-Z]{5}", state):
        raise SqlError("42704", f'unrecognized exception condition "{code[:63]}"')
    message = fields.pop("message", code or state if message is None else message[:MESSAGE_CHARS_MAX])
    return SqlError("P0001", message, hint=hint).for_postgres(state=state, **fields)


def _is_caught(error: SqlError, states: Sequence[str]) -> bool:
    """Return whether a handler for SQLSTATEs with these starts catches an error. The empty one stands for OTHERS."""
    state = error.postgres_wording[0]
    matches = any(state.startswith(each) and (each or state not in _NOT_AMONG_OTHERS) for each in states)
    return matches and not error.state.startswith(_UNCAUGHT_STATES)


def context_line(place: object) -> str:
    """Return the line for a function or a DO block in the context of an error, and in PG_CONTEXT."""
    return f"function {place}" if isinstance(place, Function) else str(place)


def _diagnostic(error: SqlError, item: str) -> str:
    """Return an item of GET STACKED DIAGNOSTICS."""
    table = error.fields.get("table", "")
    known = {
        "returned_sqlstate": error.postgres_wording[0],
        "message_text": reworded(*error.postgres_wording),
        "pg_exception_hint": error.hint,
        "table_name": bare_name(table),
        "schema_name": error.fields.get("schema", table and schema_of(table)),
    }
    return known[item] if item in known else shown(error.fields.get(_DIAGNOSTIC_FIELDS[item], ""))
