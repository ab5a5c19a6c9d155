"""The union of the statements that the parsers of both dialects produce."""

from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes
from argosy.sql.parser.schema.enums_and_extensions import TypeChange
from argosy.sql.parser.schema.namespaces import NamespaceChange
from argosy.sql.parser.schema.privileges import PrivilegeChange, RoleChange, WithOwner
from argosy.sql.parser.schema.routines import RoutineChange
from argosy.sql.parser.utility import postgres_ast as pg
from argosy.sql.parser.utility.block_ast import Program

Planned = ast.Query | ast.Write | ast.WithWrites
Definition = (
    ast.CreateTable | changes.CreateTableLike | changes.SchemaChange | TypeChange | ast.CreateSequence
    | ast.AlterSequence | ast.DropSequence | NamespaceChange | changes.NoChange | RoutineChange
    | RoleChange | PrivilegeChange | WithOwner
)  # fmt: skip
Control = ast.TransactionStmt | ast.SubtransactionStmt | ast.SetConstraints | ast.SettingStmt | ast.LockTables
Inspection = ast.Explain | ast.Show | ast.ForeignKeyCheck
# The statements that sql_lite_frontend/postgres/commands/handlers.py executes by itself.
PostgresCommand = (
    pg.DeclareCursor | pg.Fetch | pg.CloseCursor | pg.Prepare | pg.Execute | pg.Deallocate | pg.Discard | pg.Copy
    | pg.CreateDatabase | pg.AlterDatabase | pg.DropDatabase | pg.Maintenance | pg.Refused | Program
)  # fmt: skip
Statement = Planned | Definition | Control | Inspection | pg.Notify | pg.Listen | PostgresCommand
Tagged = tuple[Statement, str]  # a statement and its command tag in PostgreSQL's protocol
