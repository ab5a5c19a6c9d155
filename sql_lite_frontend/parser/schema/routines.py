"""The AST of the statements that define functions and triggers. Names are written names until they are resolved."""

from argosy.node.base.records import Record
from argosy.sql.parser import ast


class ParameterDef(Record):
    """A parameter. `mode` is its letter in `proargmodes`. `type` is SQL text, and `default` a stored text."""

    name: str
    mode: str
    type: str
    default: str = ""


class CreateFunction(Record):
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


class Signature(Record):
    """A function's name, with the texts of its input types unless the name is enough."""

    name: str
    types: tuple[str, ...] | None


class AlterFunction(Record):
    """ALTER FUNCTION or COMMENT ON FUNCTION. The `options` can also have a bare `name`, or a `schema`."""

    signature: Signature
    options: tuple[tuple[str, object], ...] = ()


class DropFunction(Record):
    """DROP FUNCTION."""

    signatures: tuple[Signature, ...]
    if_exists: bool
    cascade: bool


class CreateTrigger(Record):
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


class ChangeTrigger(Record):
    """DROP TRIGGER, or with a `new_name` ALTER TRIGGER, or with a `comment` COMMENT ON TRIGGER."""

    name: str
    table: ast.TableName
    if_exists: bool = False
    new_name: str = ""
    comment: str | None = None


RoutineChange = CreateFunction | AlterFunction | DropFunction | CreateTrigger | ChangeTrigger
