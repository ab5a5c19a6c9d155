"""The registry of a dialect's functions and operators.

An entry is a `Function` if signatures describe its types (sql_lite_frontend/functions/registry.py), and otherwise a
`Form`. Aggregates, window functions and session functions are each a `SpecialFunction`. Binding, `pg_proc`, the
shell's list of functions and its completion all read the registry.
"""

from collections.abc import Callable, Sequence

from argosy.node.base.records import Record
from argosy.node.protocol.versions import FIRST_VERSION
from argosy.sql.base.dialect import Dialect
from argosy.sql.expression.nodes import Expression
from argosy.sql.functions import aggregate, session, windows
from argosy.sql.functions.registry import Function, by_name, overloads_by_name
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.plan import SetCall

Arguments = tuple[Expression, ...]
FormBinder = Callable[[Arguments, Site], Expression | None]
SetBinder = Callable[[Arguments, Site], SetCall]


class Form(Record):
    """A function or an operator with type rules of its own. `volatile`, `internal` and `since` are as in a `Function`.

    The arguments of `bind` may still be UNKNOWN or NULL. If it returns None, the later forms with that name are tried,
    and then the overloads. A set-returning function has `bind_rows`, for the places where it is allowed.
    """

    names: tuple[str, ...]
    bind: FormBinder
    volatile: bool = False
    internal: bool = False
    bind_rows: SetBinder | None = None
    since: int = FIRST_VERSION


def form(
    bind: FormBinder, *names: str, volatile: bool = False, internal: bool = False, since: int = FIRST_VERSION
) -> Form:
    """Return the entry of a scalar function or an operator that `bind` binds."""
    return Form(names, bind, volatile, internal, since=since)


class Registry:
    """The functions and operators of one dialect, by name."""

    def __init__(self, dialect: Dialect, entries: Sequence[Function | Form]) -> None:
        self.overloads = overloads_by_name(dialect, (each for each in entries if isinstance(each, Function)))
        self.special = by_name((*aggregate.FUNCTIONS, *windows.FUNCTIONS, *session.FUNCTIONS), dialect)
        self.forms: dict[str, list[Form]] = {}
        for entry in (each for each in entries if isinstance(each, Form)):
            for name in entry.names:
                self.forms.setdefault(name, []).append(entry)

    def _entries(self, name: str) -> list[Function | Form]:
        return [*self.forms.get(name, ()), *(each.function for each in self.overloads.get(name, ()))]

    def bind_form(self, args: Arguments, site: Site) -> Expression | None:
        """Bind a call with the first form that accepts it, or return None if none does."""
        for each in self.forms.get(site.name, ()):
            if (bound := each.bind(args, site)) is not None:
                return bound
        return None

    def set_function(self, name: str) -> SetBinder | None:
        """Return the function that binds calls of a set-returning function, or None if there is no such function."""
        return self.forms[name][0].bind_rows if name in self.forms else None

    def is_volatile(self, name: str) -> bool:
        """Return whether a call with this name can have an effect, or a new result each time."""
        return any(each.volatile for each in self._entries(name)) or (
            name in self.special and self.special[name].volatile
        )

    def since(self, name: str) -> int:
        """Return the first cluster version that has a function or an operator with this name."""
        special = [self.special[name].since] if name in self.special else []
        return min([each.since for each in self._entries(name)] + special, default=FIRST_VERSION)

    def public_names(self) -> list[str]:
        """Return the sorted names of the functions that users call."""
        return sorted({*self.special, *filter(self.is_public, {*self.overloads, *self.forms})})

    def is_public(self, name: str) -> bool:
        """Return False for the name of an operator or of other syntax, which users do not call."""
        return name.isidentifier() and not any(each.internal for each in self._entries(name))
