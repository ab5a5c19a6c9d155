"""The sync API has the parameters, the docstrings and the types of the async one."""

import inspect
import pydoc
from typing import get_type_hints
from unittest.mock import create_autospec

import pytest

import argosy

TWINS = [(getattr(argosy, each[5:]), getattr(argosy, each)) for each in argosy.__all__ if each.startswith("Async")]


def methods(cls):
    return {name: each for name, each in inspect.getmembers(cls, inspect.isfunction) if not name.startswith("_")}


def parameters(method):
    return [(each.name, each.kind, each.default) for each in inspect.signature(method).parameters.values()]


@pytest.mark.parametrize(("sync_class", "async_class"), TWINS, ids=lambda each: each.__name__)
def test_twins_have_the_same_methods(sync_class, async_class):
    blocking, awaited = methods(sync_class), methods(async_class)
    assert blocking.keys() ^ awaited.keys() <= {"close", "contains", "is_empty"}
    for name in blocking.keys() & awaited.keys():
        assert parameters(blocking[name]) == parameters(awaited[name]), name
        assert not inspect.iscoroutinefunction(inspect.unwrap(blocking[name])), name
        for each in blocking[name], awaited[name]:
            assert each.__doc__ and "return" in get_type_hints(each), name


def test_a_bound_method_looks_like_a_plain_one():
    text = pydoc.plain(pydoc.render_doc(argosy.Database.delete))
    assert "delete(self, key: bytes | str, *, if_version: int | None = None) -> int\n    Delete `key`" in text
    assert get_type_hints(argosy.Database.status) == {"return": argosy.ClusterStatus}
    with pytest.raises(TypeError):
        create_autospec(argosy.Database, instance=True).put("key")
    with argosy.open(":memory:") as db, pytest.raises(TypeError, match="unexpected keyword argument 'tll'"):
        db.put("key", "value", tll=1)
