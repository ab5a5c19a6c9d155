"""The fields that a type knows at each place of its plain data, and the treatment of the other fields there."""

from collections import Counter, deque
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from enum import EnumType
from itertools import chain
from typing import Annotated, Any, Literal, TypeAliasType, Union, get_args, get_origin

from msgspec import inspect

from argosy.api.mapping.equality import is_equal, is_model
from argosy.txn.client.codec_records import Positions

QUICK_DEPTH = 5  # A type can be recursive.
PLACES_MAX = 32  # for each class. Classes that refer to each other have very many.

type Shapes = list[Shape] | None  # the alternatives at one place, or None if none of them has fields


@dataclass(slots=True, eq=False)
class Shape:
    """A dict or a list in plain data. The keys of a list are its positions."""

    is_dict: bool
    known: frozenset[str | int] | None = None  # None stands for all keys.
    required: frozenset[str] = frozenset()  # the fields of a model that have no default
    below: dict[str | int, Shapes] = field(default_factory=dict)
    each: Shapes = None  # the shapes at every key
    tags: dict[str | int, tuple[object, ...]] = field(default_factory=dict)  # These tell the members of a union apart.
    names: tuple[str, ...] = ()  # the fields, if they are stored by position


class Recursion(type):
    """The class of a placeholder for a recursive alias, which msgspec cannot analyze. `target` is its value."""

    target: Any

    def __instancecheck__(cls, instance: object) -> bool:
        return True


class ShapeBuilder:
    """The analysis of one type. Each class is visited once, so that types can be recursive."""

    def __init__(self) -> None:
        self._seen: dict[object, list[Shape]] = {}

    def of_type(self, info: inspect.Type) -> Shapes:
        """Return the shapes of a type that msgspec converts."""
        kind: Any = getattr(info, "cls", None)
        if kind in self._seen:
            return self._seen[kind]
        match info:
            case inspect.Metadata():
                return self.of_type(info.type)
            case inspect.UnionType():
                return _union(map(self.of_type, info.types))
            case inspect.CollectionType():
                return _container(False, self.of_type(info.item_type))
            case inspect.DictType() | inspect.FrozenDictType():
                return _container(True, self.of_type(info.value_type))
            case inspect.TupleType():
                below = _with_fields(enumerate(map(self.of_type, info.item_types)))
                return [Shape(False, below=below)] if below else None
            case inspect.StructType() | inspect.DataclassType() | inspect.TypedDictType() | inspect.NamedTupleType():
                return self._of_record(info)
        if isinstance(kind, Recursion) or (hasattr(kind, "__pydantic_root_model__") and kind.__pydantic_root_model__):
            shapes = self._seen[kind] = []
            shapes += self._of_hint(kind.model_fields["root"].annotation if is_model(kind) else kind.target) or ()
            return shapes
        return self._of_model(kind) if is_model(kind) else None

    def _of_record(self, info: Any) -> Shapes:
        by_position = isinstance(info, inspect.NamedTupleType) or getattr(info, "array_like", False)
        shapes = self._seen[info.cls] = [shape := Shape(not by_position)]
        keys: list[str | int] = [each.encode_name for each in info.fields]
        if (tag := getattr(info, "tag", None)) is not None:
            shape.tags = {0 if by_position else info.tag_field: (tag,)}
        if by_position:
            shape.names = tuple(map(str, keys))
            keys = list(range(len(shape.tags), len(shape.tags) + len(keys)))
        shape.known = frozenset((*shape.tags, *keys))
        shape.below = _with_fields(zip(keys, [self.of_type(each.type) for each in info.fields], strict=True))
        return shapes

    def _of_model(self, model: Any) -> Shapes:
        model.model_rebuild(raise_errors=False)  # It may name a class that was defined after it.
        hints = {name: each.annotation for name, each in model.model_fields.items()}
        known = None if model.model_config.get("extra") == "allow" else frozenset(hints)
        required = frozenset(name for name, each in model.model_fields.items() if each.is_required())
        shapes = self._seen[model] = [shape := Shape(True, known, required)]
        shape.tags = {name: get_args(hint) for name, hint in hints.items() if get_origin(hint) is Literal}
        shape.below = _with_fields(zip(hints, map(self._of_hint, hints.values()), strict=True))
        return shapes

    def _of_hint(self, hint: Any) -> Shapes:
        """Return the shapes of a model's field. It can have unions and aliases that msgspec refuses."""
        if isinstance(hint, str):  # An alias such as pydantic's `JsonValue` has its own name inside it.
            hint = next((each for each in self._seen if getattr(each, "__name__", None) == hint), hint)
        origin, arguments = get_origin(hint), get_args(hint)
        if isinstance(hint, TypeAliasType):
            if hint not in self._seen:
                shapes = self._seen[hint] = []
                shapes += self._of_hint(hint.__value__) or ()
            return self._seen[hint]
        if origin is Literal or isinstance(hint, EnumType):
            return None
        if origin is Annotated:
            return self._of_hint(arguments[0])
        if origin is Union:
            union, has_dict = _union(map(self._of_hint, arguments)), dict in (*arguments, *map(get_origin, arguments))
            return [*union, Shape(True)] if union and has_dict and any(each.known for each in union) else union
        if origin is tuple and ... not in arguments:
            return [Shape(False, below=_with_fields(enumerate(map(self._of_hint, arguments))))]
        if isinstance(origin, type) and issubclass(origin, Iterable) and not getattr(origin, "__annotations__", None):
            is_dict = issubclass(origin, Mapping)
            return _container(is_dict, self._of_hint(arguments[-1 if is_dict else 0])) if arguments else None
        return self.of_type(inspect.type_info(hint))


def _union(members: Iterable[Shapes]) -> Shapes:
    options = [each for each in members if each is not None]
    return options[0] if len(options) == 1 else list(chain(*options)) or None  # A recursive type fills its list later.


def _container(is_dict: bool, each: Shapes) -> Shapes:
    return None if each is None else [Shape(is_dict, each=each)]


def _with_fields(pairs: Iterable[tuple[str | int, Shapes]]) -> dict[str | int, Shapes]:
    return {key: shapes for key, shapes in pairs if shapes is not None}


def positions_of(root: Shapes) -> Positions:
    """Return the names of the fields that are stored by position. A class is not entered again inside itself."""
    found, visits, places = {}, Counter[Shape](), deque([("$", root, frozenset[Shape]())])
    while places:
        start, shapes, outer = places.popleft()
        for shape in shapes or ():
            place = start if shape.is_dict else start + "".join(f"<{tag}>" for (tag,) in shape.tags.values())
            if shape.is_dict and len(shapes or ()) > 1:
                place += "".join(f"<{tags[0]}>" for tags in shape.tags.values())
            if shape.names:
                found[place] = shape.names
            if shape not in outer and visits[shape] < PLACES_MAX:
                visits[shape] += 1
                inner = {"[]": shape.each} | {f".{key}": each for key, each in shape.below.items()}
                places += [(place + step, each, outer | {shape}) for step, each in inner.items()]
    return tuple(found.items())


def _by_key(plain: Any) -> dict[Any, Any]:
    return dict(plain if isinstance(plain, dict) else enumerate(plain))


def _choose(shapes: Shapes, plain: Any) -> Shape | None:
    """Return the alternative that describes `plain`, or None if it is a scalar or fits none."""
    if not shapes or not isinstance(plain, (dict, list, tuple)):
        return None
    if len(shapes) == 1:
        return shapes[0] if shapes[0].is_dict is isinstance(plain, dict) else None
    values = _by_key(plain)
    fitting = [
        shape
        for shape in shapes
        if shape.is_dict is isinstance(plain, dict)
        and all(values.get(key, tags[0]) in tags for key, tags in shape.tags.items())  # It may have a default.
    ]

    def distance(shape: Shape) -> tuple[bool, bool, int]:  # A class that fits comes before a dict, which fits anything.
        return not shape.required <= values.keys(), shape.known is None, len(values.keys() - (shape.known or values))

    return min(fitting, key=distance, default=None)


def has_unknown(shapes: Shapes, plain: Any) -> bool:
    """Return whether plain data has a field that its type does not know."""
    if (shape := _choose(shapes, plain)) is None:
        return False
    if shape.each is not None:
        return any(has_unknown(shape.each, each) for each in (plain.values() if shape.is_dict else plain))
    values = plain if shape.is_dict else _by_key(plain)
    if shape.known is not None and not shape.known.issuperset(values):
        return True
    return any(has_unknown(below, values.get(key)) for key, below in shape.below.items()) if shape.below else False


def quick_test(shapes: Shapes, depth: int = QUICK_DEPTH) -> Callable[[Any], bool]:
    """Return a fast opposite of `has_unknown` for every typed read. It can fail or raise for data of another shape."""
    if not shapes or len(shapes) > 1 or not depth:
        return lambda plain: not has_unknown(shapes, plain)
    shape, known = shapes[0], shapes[0].known
    if shape.each is not None:
        each = quick_test(shape.each, depth - 1)
        return (lambda plain: all(map(each, plain.values()))) if shape.is_dict else lambda plain: all(map(each, plain))
    if not shape.is_dict and known is not None and not shape.below:
        return lambda plain: len(plain) <= len(known)
    if not shape.is_dict or known is None:
        return quick_test(shapes, 0)
    below = [(key, quick_test(inner, depth - 1)) for key, inner in shape.below.items()]

    def test(plain: Any) -> bool:
        for key, inner in below:
            if (value := plain.get(key)) is not None and not inner(value):
                return False
        return known.issuperset(plain)

    return test if below else known.issuperset


def without_unknown(shapes: Shapes, plain: Any) -> Any:
    """Return plain data with only the fields that its type knows."""
    if (shape := _choose(shapes, plain)) is None:
        return plain
    kept = {
        key: without_unknown(shape.below.get(key, shape.each), value)
        for key, value in _by_key(plain).items()
        if shape.known is None or key in shape.known
    }
    return kept if shape.is_dict else type(plain)(kept.values())


def merge(shapes: Shapes, stored: Any, new: Any) -> Any:
    """Return `new` with the unknown fields of `stored`. Raises ValueError if it is unclear where they belong.

    The fields of an object go with it if `new` has removed it, or has replaced it by one of another class.
    """
    shape = _choose(shapes, stored)
    if shape is None or shape is not _choose(shapes, new) or not has_unknown(shapes, stored):
        return new
    if not shape.is_dict and shape.each is not None and new and not is_equal(without_unknown(shapes, stored), new):
        raise ValueError("it changes a list whose stored elements have fields that its type does not know")
    merged = _by_key(new)
    for key, value in _by_key(stored).items():
        if shape.known is not None and key not in shape.known:
            if not shape.is_dict and key != len(merged):
                raise ValueError("it omits fields that come before those that its type does not know")
            merged.setdefault(key, value)
        elif key in merged:
            merged[key] = merge(shape.below.get(key, shape.each), value, merged[key])
    return merged if shape.is_dict else type(new)(merged.values())
