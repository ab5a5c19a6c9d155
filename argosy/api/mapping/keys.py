"""The checks that a key has the declared type of its mapping, and that a bound has the type of the stored keys."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import lru_cache
from types import NoneType
from typing import Any, NewType, TypeAliasType, Union, get_args, get_origin
from uuid import UUID

from argosy.api.mapping.equality import TYPES_MAX
from argosy.node.base.coroutine import Coro
from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.node.base.errors import PermissionDenied
from argosy.node.base.spans import after_prefix
from argosy.txn.client.transaction import KvTransaction, ScanPage
from argosy.txn.protocol.errors import BadType, DecodeError
from argosy.txn.protocol.mapping_keys import Key, pack, unpack

__dir__ = hide_date_classes(globals())

KeyTest = Callable[[Any, bool], bool]  # It takes a key, and whether that is a bound, whose tuples may be cut short.
_UNDECIDED, _MISFIT, _FIT = range(3)


@lru_cache(TYPES_MAX)
def key_test(hint: Any) -> KeyTest:
    """Return the test for a declared type of keys. Raises BadType."""
    if isinstance(hint, (TypeAliasType, NewType)):
        return key_test(hint.__value__ if isinstance(hint, TypeAliasType) else hint.__supertype__)
    origin = get_origin(hint)
    tests = [key_test(each) for each in get_args(hint) if each is not ... and origin in (Union, tuple)]
    if origin is Union:
        return lambda key, is_bound: any(test(key, is_bound) for test in tests)
    if origin is tuple and ... in get_args(hint):
        return lambda key, is_bound: isinstance(key, tuple) and all(tests[0](each, is_bound) for each in key)
    if origin is tuple:
        return lambda key, is_bound: (
            isinstance(key, tuple)
            and (len(key) <= len(tests) if is_bound else len(key) == len(tests))
            and all(test(each, is_bound) for test, each in zip(tests, key, strict=False))
        )
    if hint not in (str, int, bytes, UUID, date, datetime, tuple, NoneType, None):  # A subclass would not come back.
        raise BadType(f"key_type must be made of str, int, bytes, UUID, date, datetime, None and tuple, not {hint}")
    return lambda key, is_bound: (
        (is_bound and key is None)
        or (isinstance(key, hint or NoneType) and not (hint is date and isinstance(key, datetime)))
    )


def check_bound(snapshot: KvTransaction, prefix: bytes, wanted: Key) -> Coro[None]:
    """Raise BadType if only its type places a bound among the rows with `prefix`. The read set stays as it is.

    Keys sort by their type first, so if any key has the type of the bound, then one next to the bound has it. In
    tuples, the neighbor that shares more elements with the bound decides.
    """
    heads = [wanted[:length] for length in range(1, len(wanted))] if isinstance(wanted, tuple) else []
    for within in prefix, *(prefix + pack(each) for each in heads):
        with suppress(PermissionDenied):  # A role may cover only the tuples that begin like the bound.
            return (yield from _check_neighbors(snapshot, prefix, within, wanted))


def _check_neighbors(snapshot: KvTransaction, prefix: bytes, within: bytes, wanted: Key) -> Coro[None]:
    bound, tokens, best, neighbor = prefix + pack(wanted), list(_tokens(wanted)), (0, _UNDECIDED), None
    for start, end, reverse in ((bound, after_prefix(within), False), (within, bound, True)):
        page = ScanPage([], end if reverse else start)
        with suppress(DecodeError):  # A row may be no item.
            while page.resume_key is not None and not page.rows:
                span = (start, page.resume_key) if reverse else (page.resume_key, end)
                page = yield from snapshot.peek_page(*span, 1, reverse)
            for row_key, _ in page.rows:
                if (verdict := _compare(tokens, key := unpack(row_key[len(prefix) :]))) > best:
                    best, neighbor = verdict, key
        if best[1] == _FIT and best[0] >= len(tokens) - 2:  # The other neighbor cannot contradict this one.
            return
    if best[1] == _MISFIT:
        raise BadType(
            f"the bound {wanted!r:.200} does not have the type of the stored keys, such as {neighbor!r:.200}, so it "
            "would select all of them or none; pass a bound of their type"
        )


def _tokens(key: object) -> Iterator[object]:
    if isinstance(key, tuple):
        yield ()
        for each in key:
            yield from _tokens(each)
        yield ...
    else:
        yield key


def _compare(bound: list[object], key: object) -> tuple[int, int]:
    """Return how many tokens a bound and a key share, and what the first different ones say of the bound's type."""
    for count, (ours, theirs) in enumerate(zip(bound, _tokens(key), strict=False)):
        if type(ours) is not type(theirs) or ours != theirs:
            if ours is None or ours is ... or type(ours) is type(theirs):
                return count, _FIT
            return count, _UNDECIDED if theirs is None or theirs is ... else _MISFIT
    return len(bound), _FIT
