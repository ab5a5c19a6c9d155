"""Parameters of a statement: which ones its text names, and the values that a caller gives for them.

Owns `?` by position and `:name` by name. Read next: sql_lite_frontend/session/session.py.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.parser.ast import Explain, Parameter

Parameters = Sequence[Any] | Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class ParameterSpec:
    """`count` parameters; `places` of those that have names."""

    count: int
    positions: Mapping[str, int]

    def to_positional(self, params: Parameters) -> Sequence[Any]:
        """The values in their places. Raises 22023."""
        if self.positions:
            if not isinstance(params, Mapping):
                raise SqlError("22023", "this statement takes parameters by name", hint="give a mapping")
            missing = [name for name in self.positions if name not in params]
            if missing:
                raise SqlError("22023", f"no value for :{missing[0]}")
            return [params[name] for name in self.positions]
        if type(params) is not tuple and (isinstance(params, str | bytes | Mapping) or not _is_sequence(params)):
            if isinstance(params, Mapping) and not self.count:
                return ()
            raise SqlError("22023", "parameters are a sequence of values", hint="(5,) is one with one value")
        if len(params) != self.count:
            message = f"parameters of the statement: {self.count}, values given: {len(params)}"
            raise SqlError("22023", message, hint="each ? is a parameter, or each name behind a colon")
        return params


@dataclass(frozen=True, slots=True)
class CachedStatement:
    """A statement, its text, and the parameters that it names."""

    text: str
    statement: Any
    param_spec: ParameterSpec

    def to_positional(self, params: Parameters) -> Sequence[Any]:
        """The values in their places; maybe none for EXPLAIN, which tells the plan for any. Raises 22023."""
        if isinstance(self.statement, Explain) and not self.statement.analyze and not params:
            return ()
        return self.param_spec.to_positional(params)


def _is_sequence(params: Any) -> bool:
    """Is it a sequence or an array? A number of numpy has places, and no length."""
    return hasattr(params, "__getitem__") and hasattr(params, "__len__")


def parameter_spec(parameters: Sequence[Parameter]) -> ParameterSpec:
    """What a caller has to give for these."""
    names = dict.fromkeys(each.name for each in parameters if isinstance(each.name, str))
    return ParameterSpec(len(names) or len(parameters), {name: position for position, name in enumerate(names)})
