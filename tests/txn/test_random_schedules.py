"""Random schedules on the in-memory cluster must be atomic and strictly serializable, and report true outcomes.

To replay one, call `find_violations(*run_schedule(7, "autocommit"))` from tests/txn/support/history.py.
"""

import inspect
import textwrap
from typing import Any

import pytest

from argosy.txn.client.attempt.reads import TrackedReads
from argosy.txn.client.commit.one_phase import OnePhaseSender
from argosy.txn.client.commit.two_phase import TwoPhaseSender
from argosy.txn.coordinator.coordinator import TxnCoordinator
from argosy.txn.gc.worker import GcWorker
from argosy.txn.protocol.errors import Unavailable
from tests.txn.support.history import find_violations, run_schedule


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("focus", ["", "autocommit", "splits", "resolution"])
@pytest.mark.parametrize("first", range(0, 60, 20))
def test_schedules_are_serializable_and_report_true_outcomes(focus, first):
    for seed in range(first, first + 20):
        violations = find_violations(*run_schedule(seed, focus))
        assert not violations, f"seed {seed} {focus}: {violations}"


def disable_rule(monkeypatch: pytest.MonkeyPatch, owner: Any, name: str, line: str, replacement: str) -> None:
    """Disable a rule by replacing a piece of a method's source."""
    source = textwrap.dedent(inspect.getsource(getattr(owner, name)))
    assert line in source, f"{owner.__name__}.{name} no longer contains {line!r}"
    names = dict(inspect.getmodule(owner).__dict__)
    exec(source.replace(line, replacement), names)
    monkeypatch.setattr(owner, name, names[name])


RULES = {
    "F5: resolve intents before raising the safe point": (
        GcWorker,
        "collect",
        "self._raise_min_start_ts, self._resolve_intents, ",
        "self._raise_min_start_ts, ",
    ),
    "track the read set": (TrackedReads, "record_keys", "self.keys.update(dict.fromkeys(keys))", "pass"),
    "C3: commit_ts is the highest key_commit_ts": (
        TxnCoordinator,
        "commit",
        "max(txn.key_commit_ts.values())",
        "txn.key_commit_ts[txn.keys[0]]",
    ),
    "C4: commit implicitly only if the read set cannot change": (
        TxnCoordinator,
        "commit",
        "txn.reads_in_write_set or (",
        "True or (",
    ),
    "C5: refresh reads outside the write set": (
        TxnCoordinator,
        "_commit_explicitly",
        "yield from self._refresh(txn, commit_ts)",
        "Done()",
    ),
    "F1: resend with the same txn_id": (
        OnePhaseSender,
        "send",
        "match reply:",
        "submission.txn_id = self._committer.txn_ids.next()\n    match reply:",
    ),
    "F2: a missing reply is not an abort": (
        OnePhaseSender,
        "send",
        "return submission.give_up()",
        "submission.clear_doubt()\n    return Failed(abort_error(reply))",
    ),
    "an unresponsive coordinator is not an abort": (
        TwoPhaseSender,
        "_determine_outcome",
        "type(reply) in (ReadConflict,",
        "reply is None or type(reply) in (ReadConflict,",
    ),
    "F3: an abort needs a transaction record": (
        TxnCoordinator,
        "_abort",
        "outcome = yield from self._finalize(txn, 0)",
        "yield from ()\n    return TxnAborted()",
    ),
}


@pytest.mark.sampled(every=7)
@pytest.mark.extended
@pytest.mark.parametrize("rule", RULES)
def test_schedules_detect_each_disabled_rule(monkeypatch, rule):
    disable_rule(monkeypatch, *RULES[rule])
    for seed in range(400):
        try:
            if find_violations(*run_schedule(seed)):
                return
        except AssertionError, Unavailable:
            return  # An assertion in the source failed, or an intent can no longer be resolved.
    pytest.fail(f"no schedule detected the disabled rule: {rule}")
