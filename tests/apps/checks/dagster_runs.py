"""Dagster's workers materialize assets in one instance. Its event log sends a notification for each event."""

from pathlib import Path

import dagster
from workers import WORKERS, in_workers, url_of

RUNS_PER_WORKER = 2


@dagster.asset
def readings():
    return [3, 5, 10]


@dagster.asset
def mean(readings):
    return sum(readings) / len(readings)


def open_instance(worker):
    home = Path(f"home{worker}").absolute()
    home.mkdir(exist_ok=True)
    storage = f"storage:\n  postgres:\n    postgres_url: {url_of(worker, 'psycopg2')}\n"
    (home / "dagster.yaml").write_text(f"telemetry:\n  enabled: false\n{storage}")
    return dagster.DagsterInstance.from_config(str(home))


def work(worker):
    with open_instance(worker) as instance:
        options = {"instance": instance, "resources": {"io_manager": dagster.mem_io_manager}}
        results = [dagster.materialize([readings, mean], **options) for _ in range(RUNS_PER_WORKER)]
        assert [each.output_for_node("mean") for each in results] == [6] * RUNS_PER_WORKER
        return [each.run_id for each in results]


with open_instance(0):  # This creates the tables.
    pass
run_ids = [run_id for own in in_workers(work) for run_id in own]
with open_instance(1) as instance:
    assert sorted(each.run_id for each in instance.get_runs() if each.is_success) == sorted(run_ids)
    assert len(instance.fetch_materializations(mean.key, limit=100).records) == WORKERS * RUNS_PER_WORKER
print(f"{len(run_ids)} runs succeeded, and each has recorded its assets")
