"""The registries of the calls and casts that a table of overloads cannot describe."""

from collections.abc import Callable

from argosy.sql.base.types import TypeInfo
from argosy.sql.expression.nodes import Expression
from argosy.sql.functions.postgres.conversions import Mode
from argosy.sql.functions.postgres.registry import define
from argosy.sql.planner.binding.site import Site

__all__ = ["CAST_RULES", "FORMS", "Arguments", "Form", "Mode", "Site", "cast_rule", "define", "form"]

Arguments = tuple[Expression, ...]
Form = Callable[[Arguments, Site], Expression | None]
CastRule = Callable[[Expression, TypeInfo, Mode, Site], Expression | None]

FORMS: dict[str, list[Form]] = {}
CAST_RULES: list[CastRule] = []


def form(*names: str) -> Callable[[Form], Form]:
    """Register a function that binds the calls with these names. Its arguments may still be UNKNOWN or NULL.

    If it returns None, the forms that were registered earlier are tried, and then the overloads.
    """

    def register(bind: Form) -> Form:
        for name in names:
            FORMS.setdefault(name, []).insert(0, bind)
        return bind

    return register


def cast_rule(rule: CastRule) -> CastRule:
    """Register a function that sees each conversion first. It returns None to leave one to the ordinary rules."""
    CAST_RULES.append(rule)
    return rule
