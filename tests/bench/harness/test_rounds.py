"""The order of alternating runs."""

from argosy.bench.harness.steady.rounds import Trial, alternate
from argosy.bench.harness.steady.sources import LoadSpec


def test_every_other_round_is_reversed(monkeypatch):
    order = []
    monkeypatch.setattr(Trial, "run", lambda trial, share, processes: order.append(trial.label))
    alternate([Trial(label, (), LoadSpec("wire", "put", "", 1, 1), 1.0) for label in "abc"], 3, lambda text: None)
    assert "".join(order) == "abccbaabc"
