"""Immutable records that are cheap to define. A dataclass compiles its methods, which takes half a millisecond."""

from dataclasses import Field, make_dataclass
from typing import Any, dataclass_transform

import msgspec


class _Fields:
    """The `__dataclass_fields__` of one class, which replace this object on first use."""

    def __get__(self, instance: object, owner: type[msgspec.Struct]) -> dict[str, Field[Any]]:
        twin = make_dataclass(owner.__name__, owner.__struct_fields__, init=False, repr=False, eq=False)
        fields: dict[str, Field[Any]] = vars(twin)["__dataclass_fields__"]
        setattr(owner, "__dataclass_fields__", fields)  # noqa: B010
        return fields


set_derived = msgspec.structs.force_setattr  # `__post_init__` fills the fields that follow from the others with this.


@dataclass_transform(frozen_default=True)
class Record(msgspec.Struct, frozen=True):
    """A replacement for a frozen dataclass with slots. The functions of `dataclasses` see the names of its fields."""

    def __init_subclass__(cls) -> None:
        setattr(cls, "__dataclass_fields__", _Fields())  # noqa: B010
