"""The table of all system functions."""

from collections.abc import Callable
from typing import Any

from argosy.sql.system.functions import definitions, lookup, privileges, session

FUNCTIONS: dict[str, Callable[..., Any]] = (
    lookup.FUNCTIONS | definitions.FUNCTIONS | privileges.FUNCTIONS | session.FUNCTIONS
)
