"""A group with a possessive quantifier must be atomic: write `(?>...)*+`, and not `(?:...)*+`.

Both mean the same. But early releases of Python 3.11, such as Debian 12's, keep the position of a failed repetition.
"""

import importlib
import pkgutil
import re
from re import _parser as parser

import argosy.sql

SAFE = (parser.LITERAL, parser.NOT_LITERAL, parser.ANY, parser.IN, parser.ATOMIC_GROUP)


def is_unsafe(part):
    match part:
        case (operator, (_, _, body)) if operator is parser.POSSESSIVE_REPEAT:
            return len(body) > 1 or body[0][0] not in SAFE or is_unsafe(body)
    return isinstance(part, parser.SubPattern | list | tuple) and any(map(is_unsafe, part))


def test_every_possessive_group_is_atomic():
    assert is_unsafe(parser.parse("x|(y(?:ab)*+)")) and not is_unsafe(parser.parse("(?>ab)*+c++"))
    names = [each.name for each in pkgutil.walk_packages(argosy.sql.__path__, "argosy.sql.")]
    modules = map(importlib.import_module, [*names, "argosy.gateway.postgres.activity.texts"])
    patterns = [each for module in modules for each in vars(module).values() if isinstance(each, re.Pattern)]
    assert len(patterns) > 50
    assert [each.pattern for each in patterns if is_unsafe(parser.parse(each.pattern, each.flags))] == []
