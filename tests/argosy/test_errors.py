"""Tests of the public exceptions: their base class, printed names, pickling, and `Aborted.key`."""

import pickle
import traceback

import pytest
import trio

import argosy
import argosy.testing
from argosy.sql.base.errors import SqlError

EXPORTED = {name: getattr(argosy, name) for name in argosy.__all__}
ERRORS = {name: each for name, each in EXPORTED.items() if isinstance(each, type) and issubclass(each, Exception)}
ARGUMENTS = {"VersionMismatch": (b"value", 7), "HistoryCollected": (7, "why"), "OutOfBounds": ("why", b"key", 7)}


def make_error(name):
    return ERRORS[name](*ARGUMENTS.get(name, ("why",)))


@pytest.mark.parametrize("name", ERRORS)
def test_error_is_an_argosy_error_with_its_public_name(name):
    assert issubclass(ERRORS[name], argosy.ArgosyError)
    error = make_error(name)
    assert traceback.format_exception_only(error) == [f"argosy.{name}: {error}\n"]


@pytest.mark.parametrize(
    "error",
    [
        *map(make_error, ERRORS),
        argosy.PermissionDenied("why", "user"),
        argosy.Aborted("why", b"key"),
        argosy.CorruptionError("why", "problem"),
        SqlError("40001", "why", 2, "hint").with_text("SELECT"),
    ],
    ids=repr,
)
def test_error_survives_pickling(error):
    error.add_note("note")
    copied = pickle.loads(pickle.dumps(error))
    assert (type(copied), copied.args, str(copied), vars(copied)) == (type(error), error.args, str(error), vars(error))


def test_abort_without_a_conflict_has_no_key():
    assert argosy.Aborted("why").key == b"", "released programs rely on bytes"


def test_wait_die_abort_names_the_key(calm_network):  # An abort after a timeout names no key.
    """Blind writes over two ranges have no read conflicts, so they abort only when they meet each other's intents."""
    keys, errors = (b"a\x1b", b"z\x1b"), []

    async def write(db):
        for _ in range(20):
            try:
                async with db.transaction() as tx:
                    for key in keys:
                        tx.put(key, "")
            except argosy.Aborted as error:
                errors.append(error)

    async def main(cluster):
        await cluster.split("m")
        async with trio.open_nursery() as nursery:
            for _ in range(6):
                nursery.start_soon(write, cluster.database)

    argosy.testing.run(main)
    assert errors
    for error in errors:
        assert error.key in keys and repr(error.key) in str(error) and str(error).isprintable()
