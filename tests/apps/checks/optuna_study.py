"""Optuna's workers share one study. It numbers each trial under a row lock."""

import optuna
from workers import WORKERS, in_workers, url_of

TRIALS_PER_WORKER = 12


def loss(trial):
    rate = trial.suggest_float("rate", 0, 1)
    trial.report(rate, step=1)
    return abs(rate - 1 / trial.suggest_int("depth", 1, 8))


def load(worker):
    return optuna.load_study(
        study_name="tuning", storage=url_of(worker, "psycopg2"), sampler=optuna.samplers.RandomSampler()
    )


def optimize(worker):
    load(worker).optimize(loss, n_trials=TRIALS_PER_WORKER)


storage = optuna.storages.RDBStorage(url_of(0, "psycopg2"))
optuna.create_study(study_name="tuning", storage=storage)
storage.engine.dispose()  # The workers must not inherit a connection.
in_workers(optimize)
trials = sorted((each.number, each.state.name) for each in load(0).trials)
assert trials == [(number, "COMPLETE") for number in range(WORKERS * TRIALS_PER_WORKER)], trials
print(f"{len(trials)} trials are complete, with distinct numbers")
