"""The table of a connection's commands has an entry for each of them. mypy cannot check a table for completeness."""

from typing import get_args

from argosy.sql.parser import ast
from argosy.sql.parser.statement import PostgresCommand
from argosy.sql.postgres.commands.handlers import _HANDLERS


def test_every_command_of_a_connection_has_a_handler():
    commands = (*get_args(PostgresCommand), *get_args(ast.SubtransactionStmt), ast.TransactionStmt)
    assert [each for each in commands if not any(issubclass(kind, each) for kind in _HANDLERS)] == []
