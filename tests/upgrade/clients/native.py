"""A Python application of either release: the callers of a chaos run, `argosy.dbapi` and the probes of coordination."""

import sys
import threading
from contextlib import closing
from functools import partial

import trio

import argosy
from argosy import dbapi
from tests.chaos import client as chaos
from tests.upgrade.clients import coordination
from tests.upgrade.clients.probes import PAUSE_SECONDS, append_to_lists, run_probes

RANGES = 3
PROBE_NAMES = (*chaos.probes(RANGES, slot=1), *coordination.PROBES, "dbapi")


def execute(sql: dbapi.Connection, statement: str) -> list:
    try:
        return sql.execute(statement).fetchall()
    except (dbapi.Aborted, dbapi.Unavailable, dbapi.OutcomeUnknown) as error:
        raise ConnectionError(error) from error


def main(history: str, process: int, addresses: str, tls_dir: str) -> None:
    """Run until SIGTERM. The callers have the numbers of the processes `process` and `process + 1`."""
    options = {"slot": process, "process": process + 1, "seed": process, "pause_seconds": PAUSE_SECONDS}
    callers = partial(chaos.main, addresses, tls_dir, history, RANGES, **options)
    with (
        argosy.connect(addresses, tls_dir=tls_dir) as db,
        closing(dbapi.connect(db, autocommit=True, dialect="postgres")) as sql,
    ):
        probes = {name: kind(db, f"process{process}") for name, kind in coordination.PROBES.items()}
        steps = {name: probe.step for name, probe in probes.items()}
        steps["dbapi"] = partial(append_to_lists, partial(execute, sql))
        threading.Thread(target=trio.run, args=(callers,), daemon=True).start()
        run_probes(history, process, steps)
        for probe in probes.values():
            probe.finish()


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), *sys.argv[3:])
