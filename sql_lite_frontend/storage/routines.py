"""The descriptors of functions and triggers. They are stored like those of descriptors.py."""

from dataclasses import dataclass

INPUT_MODES, OUTPUT_MODES = "ibv", "obt"


@dataclass(frozen=True, slots=True)
class RoutineParameter:
    """A parameter. `mode` is its letter in `proargmodes`, and `default` is a stored text.

    The type is given by its OID, so that the function follows the changes of an enum type or of a table.
    """

    name: str
    mode: str
    type_oid: int
    default: str = ""


@dataclass(frozen=True, slots=True)
class Routine:
    """A function in `sql` or `plpgsql`. `settings` holds the names and the values of its SET clauses."""

    id: int
    name: str
    parameters: tuple[RoutineParameter, ...]
    result_oid: int
    returns_set: bool
    language: str
    body: str
    volatility: str = "volatile"
    strict: bool = False
    settings: tuple[tuple[str, ...], ...] = ()
    comment: str = ""

    @property
    def input_oids(self) -> tuple[int, ...]:
        """The types that tell the function from others of its name."""
        return tuple(each.type_oid for each in self.parameters if each.mode in INPUT_MODES)

    @property
    def outputs(self) -> tuple[int, ...]:
        """The positions of the parameters that make up the result."""
        return tuple(position for position, each in enumerate(self.parameters) if each.mode in OUTPUT_MODES)


@dataclass(frozen=True, slots=True)
class Overloads:
    """The functions that have one name, and therefore one key."""

    name: str
    routines: tuple[Routine, ...]


@dataclass(frozen=True, slots=True)
class Trigger:
    """A trigger, which is part of its table's descriptor. A release that does not know the field refuses the table.

    - `events` holds any of INSERT, DELETE, UPDATE and TRUNCATE, in that order. `column_ids` is the list of UPDATE OF.
    - `condition` is the stored text of WHEN.
    - `firing` is as in `tgenabled`: O unless `session_replication_role` is `replica`, R only then, A always, D never.
    """

    id: int
    name: str
    routine_id: int
    is_before: bool
    events: tuple[str, ...]
    for_each_row: bool
    column_ids: tuple[int, ...] = ()
    condition: str = ""
    arguments: tuple[str, ...] = ()
    firing: str = "O"
    comment: str = ""
