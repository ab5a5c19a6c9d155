"""The phases of an attempt, and the rule that only its own package assigns its fields."""

import ast
from pathlib import Path

import pytest

from argosy.txn.client.attempt.state import Phase
from argosy.txn.client.context import Revalidation
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Aborted, BadInput
from argosy.txn.protocol.replies import Committed, ReadConflict
from tests.ranges.support.router_harness import RouterHarness
from tests.tidy.sources import modules, parse

ROOT = Path(__file__).resolve().parents[4]
COMMIT_TS = 50 << 16


class Catalog(Revalidation):
    """A dependency whose changes never concern the transaction. It notes the phase of each check."""

    key = b"\x10catalog"

    def __init__(self, phases):
        self._phases = phases

    def read(self, transaction):
        self._phases.append(transaction.state.phase)
        yield from ()


def begin(respond):
    """Begin a transaction that has written a key. Returns it with its harness, and the phases seen so far."""
    phases = []

    def note_phase(send):
        if not hasattr(send.message, "writes"):
            return None
        phases.append(transaction.state.phase)
        return respond(transaction, len(phases))

    harness = RouterHarness(note_phase)
    transaction = KvDatabase(harness.router).begin()
    transaction.state.terms.depend_on(Catalog(phases))
    transaction.put(b"key", b"value")
    return harness, transaction, phases


def test_aborted_round_leads_to_another_without_reopening_the_attempt():
    def respond(transaction, count):
        with pytest.raises(BadInput, match="already ended"):
            transaction.put(b"late", b"")
        return ReadConflict(Catalog.key) if count == 1 else Committed(COMMIT_TS)

    harness, transaction, phases = begin(respond)
    assert harness.run(transaction.commit()) == transaction.timestamp == COMMIT_TS
    assert [*phases, transaction.state.phase] == [Phase.SENDING, Phase.PREPARING, Phase.SENDING, Phase.ENDED]
    assert not transaction.database.is_committing


def test_attempt_that_was_rolled_back_during_a_round_gets_no_other():
    def respond(transaction, _):
        transaction.rollback()
        return ReadConflict(Catalog.key)

    harness, transaction, phases = begin(respond)
    with pytest.raises(Aborted):
        harness.run(transaction.commit())
    assert [*phases, transaction.state.phase] == [Phase.SENDING, Phase.ENDED]


def test_no_other_module_assigns_a_field_of_an_attempt():
    state = KvDatabase(RouterHarness(lambda _: None).router).begin().state
    targets = {f"{name}.{field}" for name in ("state", "_state", "attempt") for field in vars(state)}
    for part in "reads", "writes", "terms":
        fields = (*vars(getattr(state, part)), *vars(type(getattr(state, part))))
        targets |= {f"state.{part}.{field}" for field in fields}
    suffixes = tuple(f".{each}" for each in targets)
    assigned = [
        f"{name}:{node.lineno}"
        for name, path in modules(ROOT, "txn", "sql_lite_frontend", "argosy/api")
        if not name.startswith("txn/client/attempt/") and "txn.client" in path.read_text()
        for node in ast.walk(parse(path))
        if isinstance(node, ast.Attribute)
        and isinstance(node.ctx, ast.Store)
        and f".{ast.unparse(node)}".endswith(suffixes)
    ]
    assert assigned == []
