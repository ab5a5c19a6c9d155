"""The built-in functions, operators and casts, as pg_proc, pg_operator and pg_cast list them.

A function that has type rules instead of signatures, as most polymorphic ones do, is not listed.
"""

from collections.abc import Iterator
from typing import NamedTuple

from argosy.sql.base.datatypes.builtin.text import STRINGS
from argosy.sql.base.datatypes.definition import Mode
from argosy.sql.base.datatypes.pg_types import PG_TYPES
from argosy.sql.base.dialect import Dialect
from argosy.sql.functions.pg_library.conversions import find_conversion
from argosy.sql.functions.registry import Aggregate
from argosy.sql.functions.windows import WindowFunction
from argosy.sql.planner.binding.rules import rules_of

_SYMBOLS = {"neg": "-", "like": "~~", "ilike": "~~*"}
_CAST_CONTEXTS = {Mode.IMPLICIT: "i", Mode.ASSIGNMENT: "a", Mode.EXPLICIT: "e"}


class Routine(NamedTuple):
    """One overload of a function or an operator, with the OIDs of its types. `volatility` is its provolatile."""

    name: str
    arguments: tuple[int, ...]
    result: int
    volatility: str = "i"
    strict: bool = True
    kind: str = "f"  # its prokind

    @property
    def is_operator(self) -> bool:
        """Whether the name is a symbol."""
        return not (self.name[0].isalpha() or self.name[0] == "_")


def builtin_routines() -> Iterator[Routine]:
    """Yield the overloads of all functions and operators."""
    registry = rules_of(Dialect.POSTGRES).functions
    for name, entry in registry.special.items():
        prokind = "a" if isinstance(entry, Aggregate) else "w" if isinstance(entry, WindowFunction) else "f"
        volatility = "v" if entry.volatile else "s" if prokind == "f" else "i"
        for types, result in entry.signatures[Dialect.POSTGRES]:
            yield Routine(name, tuple(kind.oid for kind in types), result.oid, volatility, prokind == "f", prokind)
    for name, overloads in registry.overloads.items():
        for each in overloads:
            arguments = tuple(kind.oid for kind in each.arguments)
            volatility = "v" if each.function.volatile else "s" if each.function.context else "i"
            yield Routine(_SYMBOLS.get(name, name), arguments, each.result.oid, volatility, each.function.strict)


def builtin_casts() -> Iterator[tuple[int, int, str]]:
    """Yield the source, the target and the castcontext of each cast that does not merely go through text."""
    scalars = [each for each in PG_TYPES if each.type and not each.element and each.kind == "b"]
    for source in scalars:
        for target in scalars:
            conversion = None if source is target else find_conversion(source, target)
            is_textual = (source.name in STRINGS) != (target.name in STRINGS)
            if conversion is not None and (conversion.mode is Mode.IMPLICIT or not is_textual):
                yield source.oid, target.oid, _CAST_CONTEXTS[conversion.mode]
