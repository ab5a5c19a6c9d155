"""Tests that the tag table and the message classes agree."""

import re

from argosy.node.protocol.tags import Tag
from tests.compat.message_formats import message_classes

TABLE = {name: number for name, number in vars(Tag).items() if name.isupper()}


def test_tags_are_unique():
    assert len(set(TABLE.values())) == len(TABLE)


def test_each_message_class_uses_tag_of_same_name():
    tags = {
        re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", cls.__name__).upper(): cls.__struct_config__.tag
        for cls in message_classes()
    }
    assert tags == TABLE
