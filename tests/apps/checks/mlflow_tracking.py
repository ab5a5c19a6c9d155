"""MLflow's workers log runs of their own, write to one shared run, and register versions of one model."""

import math

from mlflow import MlflowClient
from workers import WORKERS, in_workers, url_of

ROUNDS = 5


def client_of(worker):
    url = url_of(worker, "psycopg2")
    return MlflowClient(tracking_uri=url, registry_uri=url)


def set_up(worker):
    """Create the schema in a child process, so that the workers inherit no connection."""
    if worker:
        return None
    client = client_of(worker)
    client.create_registered_model("classifier")
    experiment = client.create_experiment("sweep")
    return experiment, client.create_run(experiment).info.run_id


def train(worker):
    client, versions = client_of(worker), []
    for step in range(ROUNDS):
        run = client.create_run(experiment, tags={"worker": str(worker)}).info.run_id
        client.log_param(run, "layers", step)
        client.log_metric(run, "accuracy", math.nan, step=0)
        client.log_metric(run, "accuracy", step / 10, step=1)
        client.set_terminated(run)
        client.log_metric(shared_run, "progress", worker, step=step)
        versions.append(int(client.create_model_version("classifier", f"file:///models/{run}").version))
    best = client.search_runs([experiment], f"tags.worker = '{worker}'", order_by=["metrics.accuracy DESC"])[0]
    assert best.data.params == {"layers": str(ROUNDS - 1)}, best
    return versions


experiment, shared_run = in_workers(set_up)[0]
numbers = sorted(version for own in in_workers(train) for version in own)
assert numbers == list(range(1, WORKERS * ROUNDS + 1)), numbers
assert len(client_of(0).get_metric_history(shared_run, "progress")) == WORKERS * ROUNDS
print(f"{len(numbers)} runs were logged, and their model versions have distinct numbers")
