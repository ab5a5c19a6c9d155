"""The SQL dialects. Both share one planner, one executor and the same tables."""

from enum import Enum


class Dialect(Enum):
    """The rules by which a statement is parsed and bound."""

    ARGOSY = "argosy"  # the shell and `argosy.dbapi`
    POSTGRES = "postgres"  # connections that use PostgreSQL's protocol
