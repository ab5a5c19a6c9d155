"""The AST of the statements that define functions and triggers. Names are written names until they are resolved."""

from dataclasses import dataclass

from argosy.sql.parser import ast


@dataclass(frozen=True, slots=True)
class ParameterDef:
    """A parameter. `mode` is its letter in `proargmodes`. `type` is SQL text, and `default` a stored text."""

    name: str
    mode: str
    type: str
    default: str = ""


@dataclass(frozen=True, slots=True)
class CreateFunction:
    """CREATE FUNCTION. `result` is the text of a type, or is empty if the OUT parameters say it all.

    `options` has values for the fields of a `Routine`.
    """

    name: str
    parameters: tuple[ParameterDef, ...]
    result: str
    returns_set: bool
    language: str
    body: str
    options: tuple[tuple[str, object], ...]
    replace: bool
    binds_names: bool = False  # The body is written as RETURN or BEGIN ATOMIC.


@dataclass(frozen=True, slots=True)
class Signature:
    """A function's name, with the texts of its input types unless the name is enough."""

    name: str
    types: tuple[str, ...] | None


@dataclass(frozen=True, slots=True)
class AlterFunction:
    """ALTER FUNCTION or COMMENT ON FUNCTION. The `options` can also have a bare `name`, or a `schema`."""

    signature: Signature
    options: tuple[tuple[str, object], ...] = ()


@dataclass(frozen=True, slots=True)
class DropFunction:
    """DROP FUNCTION."""

    signatures: tuple[Signature, ...]
    if_exists: bool
    cascade: bool


@dataclass(frozen=True, slots=True)
class CreateTrigger:
    """CREATE TRIGGER. The fields are those of a `Trigger`, and `columns` those of UPDATE OF."""

    name: str
    table: ast.TableName
    function: str
    is_before: bool
    events: tuple[str, ...]
    for_each_row: bool
    columns: tuple[ast.Column, ...]
    condition: str
    arguments: tuple[str, ...]
    replace: bool


@dataclass(frozen=True, slots=True)
class ChangeTrigger:
    """DROP TRIGGER, or with a `new_name` ALTER TRIGGER, or with a `comment` COMMENT ON TRIGGER."""

    name: str
    table: ast.TableName
    if_exists: bool = False
    new_name: str = ""
    comment: str | None = None


RoutineChange = CreateFunction | AlterFunction | DropFunction | CreateTrigger | ChangeTrigger
