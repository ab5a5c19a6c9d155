"""The execution of DO blocks, whose statements run one by one in the session's transaction."""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row
from argosy.sql.parser import ast
from argosy.sql.parser.utility.block_ast import Assign, Block, Body, For, If, Raise, Return, SqlStep
from argosy.sql.postgres.commands.block_variables import BOOL, INT4, Evaluator, RowReader, TypedValue, Variable
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.errors import client_error
from argosy.sql.postgres.state import PostgresState
from argosy.sql.postgres.statements import TEXT
from argosy.sql.postgres.transactions import Transactions

SAVEPOINT = ""  # No client can give a savepoint this name.
# No handler may hide an unsupported feature, a syntax error, a conflict, a limit or a cancellation.
UNCAUGHT_STATES = ("0A", "42601", "40", "53", "54", "57", "XX")
MESSAGE_CHARS_MAX = 16_384


class BlockRun:
    """One execution of a DO statement."""

    def __init__(self, engine: PostgresEngine, transactions: Transactions, state: PostgresState) -> None:
        self._transactions, self._state = transactions, state
        self._workspace = engine.workspace
        self._sql = Evaluator(engine, transactions)
        self._found = self._sql.variables["found"] = Variable("boolean", TypedValue(False, BOOL))
        self._has_returned = False

    def run(self, block: Block) -> Coro[None]:
        """Execute the block. Raises SqlError."""
        self._transactions.open()
        try:
            yield from self._block(block)
        except SqlError as error:
            error.offset = None  # It refers to a statement inside the block.
            raise

    def _block(self, block: Block) -> Coro[None]:
        with self._sql.scope() as variables:
            for each in block.variables:
                variable = Variable(each.type, {})
                if not variable.is_record or each.value != "NULL":
                    yield from self._sql.store(variable, (yield from self._sql.evaluate(each.value)))
                variables[each.name] = variable
            yield from self._guarded_body(block)

    def _guarded_body(self, block: Block) -> Coro[None]:
        transactions, handler = self._transactions, Body()
        if not block.handlers:
            yield from self._body(block.body)
            return
        yield from transactions.use_savepoint(ast.Savepoint(SAVEPOINT))
        try:
            yield from self._body(block.body)
        except SqlError as error:
            matching = [body for states, body in block.handlers if error.postgres_wording[0].startswith(states)]
            if not matching or error.state.startswith(UNCAUGHT_STATES) or transactions.failed:
                yield from self._leave()
                raise
            yield from transactions.use_savepoint(ast.RollbackTo(SAVEPOINT))
            handler, reported = matching[0], client_error(error)
            for name, text in (("sqlstate", reported.state), ("sqlerrm", reported.message)):
                self._sql.variables[name] = Variable("text", TypedValue(text, TEXT))
        yield from self._leave()
        yield from self._body(handler)

    def _leave(self) -> Coro[None]:
        if not self._transactions.failed:
            yield from self._transactions.use_savepoint(ast.Release(SAVEPOINT))

    def _body(self, body: Body) -> Coro[None]:
        yield from self._workspace.pace(1)  # A loop must yield even if its body is empty.
        for step in body:
            match step:
                case Block():
                    yield from self._block(step)
                case If(branches):
                    yield from self._choose(branches)
                case For():
                    yield from self._loop(step)
                case Assign(name, value):
                    yield from self._sql.store(self._sql.variable(name), (yield from self._sql.evaluate(value)))
                case Raise():
                    yield from self._raise(step)
                case Return():
                    self._has_returned = True
                case _:
                    yield from self._statement(step)
            if self._has_returned:
                return

    def _choose(self, branches: tuple[tuple[str, Body], ...]) -> Coro[None]:
        for condition, body in branches:
            if (yield from self._sql.evaluate_as(condition, "boolean")):
                yield from self._body(body)
                return

    def _raise(self, step: Raise) -> Coro[None]:
        message, style = step.parts[0], self._state.text_style(self._transactions.state)
        for argument, part in zip(step.arguments, step.parts[1:], strict=True):
            value, kind = yield from self._sql.evaluate(argument)
            message = f"{message}{'<NULL>' if value is None else style.encoder(kind)(value)}{part}"[:MESSAGE_CHARS_MAX]
        if step.level == "exception":
            raise SqlError("P0001", message)
        (self._state.warn if step.level == "warning" else self._state.notify)(message)

    def _statement(self, step: SqlStep) -> Coro[None]:
        rows = yield from self._sql.run(step)
        if step.into and not rows.columns:
            raise SqlError("42601", "INTO used with a command that cannot return data")
        if rows.columns and not step.into and step.kind == "sql":
            raise SqlError("42601", "query has no destination for result data", hint="use PERFORM instead of SELECT")
        first = yield from _first_row(step, rows)
        if step.into:
            yield from self._sql.store_row(step.into, rows, first)
        while not step.into and (yield from rows.next()) is not None:  # The other rows can have effects or errors.
            pass
        if step.kind != "execute" and (rows.columns or rows.count >= 0):
            self._found.value = TypedValue(first is not None or rows.count > 0, BOOL)

    def _loop(self, step: For) -> Coro[None]:
        has_run = False
        if isinstance(step.source, SqlStep):
            rows = yield from self._sql.run(step.source)
            if not rows.columns or step.source.into:
                raise SqlError("42601", "FOR needs a statement that returns rows")
            yield from rows.cursor.detach(defer_errors=False)  # The loop must not see its own writes.
            while not self._has_returned and (row := (yield from rows.next())) is not None:
                has_run = True
                yield from self._sql.store_row(step.targets, rows, row)
                yield from self._body(step.body)
        else:
            has_run = yield from self._count(step.targets[0], *step.source, step.body)
        self._found.value = TypedValue(has_run, BOOL)

    def _count(self, name: str, lower: str, upper: str, body: Body) -> Coro[bool]:
        """Run a loop over integers, and return whether there were any."""
        first = yield from self._sql.evaluate_as(lower, "integer")
        last = yield from self._sql.evaluate_as(upper, "integer")
        if first is None or last is None:
            raise SqlError("22004", "a bound of a FOR loop cannot be null")
        with self._sql.scope() as variables:
            for number in range(first, last + 1):
                variables[name] = Variable("integer", TypedValue(number, INT4))
                yield from self._body(body)
                if self._has_returned:
                    break
        return bool(first <= last)


def _first_row(step: SqlStep, rows: RowReader) -> Coro[Row | None]:
    """Return the first row of a statement. STRICT requires exactly one, and a write with INTO at most one."""
    first = yield from rows.next()
    if step.strict and first is None:
        raise SqlError("P0002", "query returned no rows")
    takes_one = step.strict or (step.into and step.kind == "sql" and rows.count >= 0)
    if takes_one and (yield from rows.next()) is not None:
        raise SqlError("P0003", "query returned more than one row")
    return first
