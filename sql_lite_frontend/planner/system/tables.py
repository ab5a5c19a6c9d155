"""Planning of a system table in FROM."""

from argosy.sql.base.datatypes.builtin.integers import OID
from argosy.sql.base.datatypes.pg_types import named_type
from argosy.sql.base.system.relations import system_relations
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression.nodes import Field, ImplicitField
from argosy.sql.parser import ast
from argosy.sql.planner.context import PlanContext
from argosy.sql.planner.plan import SystemScan

# The rows of these tables change without the catalog version, from which `xmin` is computed.
_UNVERSIONED_TABLES = ("pg_auth_members", "pg_authid", "pg_database", "pg_db_role_setting")


def system_type(name: str) -> TypeInfo:
    """Return the type of a system column. The engine has no pg_lsn, whose columns never have a value."""
    return named_type("text" if name == "pg_lsn" else name).info


def system_scan(item: ast.SystemTable, context: PlanContext, nullable: bool) -> SystemScan:
    """Return a full scan of a system table. `nullable` makes all its fields nullable, for an outer join."""
    relation, fields = system_relations()[item.schema, item.name], []
    for position, each in enumerate(relation.columns):
        kind, _, declared = system_type(each.type_name)
        fields.append(Field(each.name, kind, nullable or not each.not_null, item.alias, position, declared=declared))
    if not relation.is_view:
        fields.append(ImplicitField("tableoid", Type.INTEGER, nullable, item.alias, len(fields), declared=OID))
        if item.name not in _UNVERSIONED_TABLES:
            kind, _, declared = system_type("xid")
            fields.append(ImplicitField("xmin", kind, nullable, item.alias, len(fields), declared=declared))
    return SystemScan(item.schema, item.name, tuple(fields), context.environment(session=True))
