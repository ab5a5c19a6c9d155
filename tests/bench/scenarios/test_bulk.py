"""The load benchmark runs under a release's own interpreter, and a wrong baseline is reported before any run."""

import pytest

from argosy.bench.results.errors import BenchFailed
from argosy.bench.scenarios.bulk.run import BulkParams, run


@pytest.mark.long
def test_load_gives_a_row():
    (row,) = run("load", BulkParams(500, 100, "random"), 1, None, lambda text: None)
    assert row["shape"]["rows"] == 500
    assert row["per_second"] > 0


def test_baseline_must_have_argosy(tmp_path):
    with pytest.raises(BenchFailed, match="cannot import argosy"):
        run("repair", BulkParams(500, 100), 1, str(tmp_path / "python"), lambda text: None)
