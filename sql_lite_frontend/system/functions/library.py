"""The table of all system functions."""

from collections.abc import Callable

from argosy.sql.base.rows import Value
from argosy.sql.system.functions import definitions, lookup, privileges, session

FUNCTIONS: dict[str, Callable[..., Value]] = (
    lookup.FUNCTIONS | definitions.FUNCTIONS | privileges.FUNCTIONS | session.FUNCTIONS
)
