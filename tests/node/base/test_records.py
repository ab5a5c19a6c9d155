"""A record behaves like a frozen dataclass, also for the functions of `dataclasses`."""

from dataclasses import fields, is_dataclass, replace

import pytest

from argosy.node.base.records import Record


class Point(Record):
    x: int
    y: int = 2


class Labelled(Point):
    label: str = ""


def test_record_is_a_frozen_dataclass_with_the_fields_of_its_own_class():
    point = Point(1)
    assert is_dataclass(point) and [each.name for each in fields(Point)] == ["x", "y"]
    assert [each.name for each in fields(Labelled(1))] == ["x", "y", "label"]
    assert replace(point, y=3) == Point(1, 3) != Labelled(1, 3) and len({point, Point(1, 2)}) == 1
    with pytest.raises(AttributeError):
        point.x = 0
