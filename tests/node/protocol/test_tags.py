"""Tests that the tag table and the message classes agree."""

import re

import msgspec

from argosy.node.protocol.tags import MODULE_BY_TAG, Tag
from argosy.node.protocol.versions import CLUSTER_VERSIONS
from tests.compat.message_formats import RELEASED, message_classes

TABLE = {name: number for name, number in vars(Tag).items() if name.isupper()}
# The number of fields of each tag at the floor. These need no declaration.
UNDECLARED = {int(tag): count for tag, count in RELEASED[str(CLUSTER_VERSIONS.lowest)].items()}


def test_tags_are_unique():
    assert len(set(TABLE.values())) == len(TABLE)


def test_each_message_class_uses_tag_of_same_name():
    tags = {
        re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", cls.__name__).upper(): cls.__struct_config__.tag
        for cls in message_classes()
    }
    assert tags == TABLE


def test_table_names_the_module_of_each_class():
    assert {cls.__struct_config__.tag: cls.__module__ for cls in message_classes()} == MODULE_BY_TAG


def test_new_message_declares_its_cluster_version():
    """Declare `since: ClassVar[int] = N` in the class itself. docs/internals/contributing.md says how to choose N."""
    new = [cls for cls in message_classes() if cls.__struct_config__.tag not in UNDECLARED]
    assert [cls.__name__ for cls in new if "since" not in vars(cls)] == []
    assert [cls.__name__ for cls in new if type(cls.since) is int and cls.since > CLUSTER_VERSIONS.highest] == []


def test_new_field_has_an_empty_default():
    """The previous release accepts a field that it does not know only while that is empty."""
    for cls in message_classes():
        fields = msgspec.structs.fields(cls)
        for field in fields[UNDECLARED.get(cls.__struct_config__.tag, len(fields)) :]:
            assert field.default in (None, 0, "", b"", ()), f"{cls.__name__}.{field.name}"
            assert type(field.default) is not float, f"{cls.__name__}.{field.name} must default to None"
