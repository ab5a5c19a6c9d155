"""The benchmark of disk space runs, and its parts add up."""

import pytest

from argosy.bench.scenarios.local import space


@pytest.mark.extended
def test_the_parts_add_up_and_large_values_are_compressed():
    rows = {each["operation"]: each for each in space.run(2000, 1, lambda text: None) if each["peer"] == "argosy"}
    assert len(rows) == 5
    for row in rows.values():
        parts = [size for name, size in row.items() if name.endswith("_mib") and name != "total_mib"]
        assert len(parts) == 6 and sum(parts) == pytest.approx(row["total_mib"], abs=0.04)
    assert rows["space-json-1000"]["user_data_mib"] < 1.2
