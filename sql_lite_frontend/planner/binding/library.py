"""The registry of the functions and operators of Argosy's dialect."""

from argosy.sql.base.dialect import Dialect
from argosy.sql.functions import builtin
from argosy.sql.planner.binding import calls, clock, json_forms, session
from argosy.sql.planner.binding.registry import Registry

_MODULES = (builtin, calls, clock, json_forms, session)
REGISTRY = Registry(Dialect.ARGOSY, [each for module in _MODULES for each in module.FUNCTIONS])
