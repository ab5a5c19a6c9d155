"""Describes the encoding of every message: its tag, and the type and default value of each field in order.

Messages are stored in Raft logs and exchanged between nodes, so a recorded format must never change. Class and field
names are not encoded, and do not appear in the description.
"""

import json
from importlib import import_module
from pathlib import Path
from typing import Any

import msgspec
from msgspec import inspect

from argosy.node.base.codec import Message
from argosy.node.protocol.tags import MODULE_BY_TAG
from tests.compat.contract import Contract

for module in {*MODULE_BY_TAG.values(), "argosy.ranges.placement.recovery.plan"}:
    import_module(module)

# The number of fields of each tag, by the highest cluster version of each release.
RELEASED = json.loads(Path(__file__).with_name("released_fields.json").read_text())


def describe() -> Contract:
    """Return the fields of each message class of the product, by tag."""
    return {
        f"tag {info.tag:03}": [_describe_field(index, field) for index, field in enumerate(info.fields)]
        for info in map(inspect.type_info, message_classes())
    }


def message_classes(base: type = Message) -> set[type]:
    """Return the product's message classes that have a tag."""
    found = set()
    for cls in base.__subclasses__():
        if isinstance(cls.__struct_config__.tag, int) and not cls.__module__.startswith("tests."):
            found.add(cls)
        found |= message_classes(cls)
    return found


def _describe_field(index: int, field: inspect.Field) -> str:
    default = "" if field.default is msgspec.NODEFAULT else f" = {msgspec.msgpack.encode(field.default).hex()}"
    return f"{index}: {_describe_type(field.type)}{default}"


def _describe_type(info: Any) -> str:
    match info:
        case inspect.StructType():
            return f"tag {info.tag}"
        case inspect.UnionType():
            return " | ".join(sorted(map(_describe_type, info.types)))
        case inspect.TupleType():
            return f"({', '.join(map(_describe_type, info.item_types))})"
        case inspect.VarTupleType():
            return f"[{_describe_type(info.item_type)}]"
        case inspect.DataclassType() | inspect.NamedTupleType():
            return f"{{{', '.join(_describe_type(field.type) for field in info.fields)}}}"
    return type(info).__name__.removesuffix("Type").lower()
