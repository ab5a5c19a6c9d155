"""Tests that each request declares the releases that cannot decode it (rule UP7)."""

import pytest
from msgspec import inspect

from argosy.node.protocol.requests import AdminRequest
from argosy.ranges.placement.protocol.access import SetAccessRules
from tests.compat.message_formats import RELEASED, message_classes


def blank(info):
    if not isinstance(info, inspect.StructType):
        return ()
    return info.cls(*[blank(field.type) for field in info.fields if field.required])


def unknown_values(info, field_counts):
    """Yield a value of a type for each message or field inside it that a release lacks."""
    match info:
        case inspect.StructType() if str(info.tag) not in field_counts:
            yield blank(info)
        case inspect.StructType():
            for position, field in enumerate(info.fields):
                is_known = position < field_counts[str(info.tag)]
                for value in unknown_values(field.type, field_counts) if is_known else [b"set"]:
                    yield blank(info).replace(**{field.name: value})
        case inspect.UnionType():
            for each in info.types:
                yield from unknown_values(each, field_counts)
        case inspect.VarTupleType():
            yield from [(value,) for value in unknown_values(info.item_type, field_counts)]
        case inspect.TupleType():
            for position, each in enumerate(info.item_types):
                for value in unknown_values(each, field_counts):
                    yield tuple(value if at == position else blank(other) for at, other in enumerate(info.item_types))


@pytest.mark.parametrize("version", RELEASED)
def test_request_with_an_unknown_tag_or_field_needs_a_later_version(version):
    classes = [cls for cls in message_classes() if cls.kind or issubclass(cls, AdminRequest)]
    unknown = [each for cls in classes for each in unknown_values(inspect.type_info(cls), RELEASED[version])]
    # Rules without their mark are invalid, and the gate withholds invalid requests too.
    unknown = [SetAccessRules(each.rules.marked()) if type(each) is SetAccessRules else each for each in unknown]
    assert unknown or version == max(RELEASED, key=int)
    assert [each for each in unknown if each.known_since() <= int(version)] == []
