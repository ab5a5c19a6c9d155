"""The AST of DO blocks. Their SQL statements, expressions and types are still text."""

from dataclasses import dataclass

Body = tuple["Step", ...]


@dataclass(frozen=True, slots=True)
class SqlStep:
    """An SQL statement, whose first row goes `into` variables. PERFORM and EXECUTE may have rows that go nowhere.

    For EXECUTE, `text` is the expression that gives the statement, and `using` has those of its parameters.
    """

    kind: str  # `sql`, `perform` or `execute`
    text: str
    into: tuple[str, ...] = ()
    strict: bool = False
    using: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Assign:
    """An assignment, or with a `type` the declaration of a variable."""

    name: str
    value: str
    type: str = ""


@dataclass(frozen=True, slots=True)
class Block:
    """DECLARE ... BEGIN ... END. Each handler has the starts of the SQLSTATEs that it catches."""

    variables: tuple[Assign, ...]
    body: Body
    handlers: tuple[tuple[tuple[str, ...], Body], ...]


@dataclass(frozen=True, slots=True)
class For:
    """FOR over the rows of a statement, or over the integers between two expressions."""

    targets: tuple[str, ...]
    source: SqlStep | tuple[str, str]
    body: Body


@dataclass(frozen=True, slots=True)
class Return:
    """RETURN."""


@dataclass(frozen=True, slots=True)
class If:
    """IF, as the conditions and the bodies of its branches. The condition of ELSE is `true`."""

    branches: tuple[tuple[str, Body], ...]


@dataclass(frozen=True, slots=True)
class Raise:
    """RAISE. `level` is `notice`, `warning` or `exception`. The values of `arguments` go between the `parts`."""

    level: str
    parts: tuple[str, ...]
    arguments: tuple[str, ...]


Step = Block | If | For | Assign | Raise | Return | SqlStep
