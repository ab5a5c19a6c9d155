"""The execution of DO blocks, whose statements run one by one in the session's transaction."""

from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast
from argosy.sql.parser.postgres.blocks import Block, Body, If, Raise
from argosy.sql.parser.postgres.script import parse_script
from argosy.sql.parser.utility import postgres_ast
from argosy.sql.postgres.state import PostgresState
from argosy.sql.postgres.statements import undescribed
from argosy.sql.postgres.transactions import Transactions
from argosy.sql.session.result import Result

SAVEPOINT = ""  # No client can give a savepoint this name.
# No handler may hide an unsupported feature, a syntax error, a conflict, a limit or a cancellation.
UNCAUGHT_STATES = ("0A", "42601", "40", "53", "54", "57", "XX")
_SESSION_STATEMENTS = ast.TransactionStmt | ast.SubtransactionStmt | ast.SettingStmt | Block


class BlockRun:
    """One execution of a DO statement."""

    def __init__(self, transactions: Transactions, state: PostgresState) -> None:
        self._transactions, self._state = transactions, state

    def run(self, block: Block) -> Coro[None]:
        """Execute the block. Raises SqlError."""
        self._transactions.open()
        try:
            yield from self._block(block)
        except SqlError as error:
            error.offset = None  # It refers to a statement inside the block.
            raise

    def _block(self, block: Block) -> Coro[None]:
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
            handler = matching[0]
        yield from self._leave()
        yield from self._body(handler)

    def _leave(self) -> Coro[None]:
        if not self._transactions.failed:
            yield from self._transactions.use_savepoint(ast.Release(SAVEPOINT))

    def _body(self, body: Body) -> Coro[None]:
        for step in body:
            match step:
                case Block():
                    yield from self._block(step)
                case If(branches):
                    yield from self._choose(branches)
                case Raise("exception", message):
                    raise SqlError("P0001", message)
                case Raise(level, message):
                    (self._state.warn if level == "warning" else self._state.notify)(message)
                case _ if (yield from self._execute(step)).columns:
                    raise SqlError("42601", "query has no destination for result data")

    def _choose(self, branches: tuple[tuple[str, Body], ...]) -> Coro[None]:
        for condition, body in branches:
            result = yield from self._execute(f"SELECT CASE WHEN {condition}\nTHEN true ELSE false END")
            if (yield from result.next()) == [(True,)]:
                yield from self._body(body)
                return

    def _execute(self, text: str) -> Coro[Result]:
        source, *others = parse_script(text)
        statement: Any = source.statement
        if isinstance(statement, postgres_ast.Refused):
            raise statement.error
        is_of_session = isinstance(statement, _SESSION_STATEMENTS) or statement.__module__ == postgres_ast.__name__
        if is_of_session or others:
            raise SqlError("0A000", f"{source.tag} in a DO block is not supported")
        if source.parameter_count:
            raise SqlError("42P02", f"there is no parameter ${source.parameter_count}")
        return self._transactions.run(undescribed(source).parsed, ())
