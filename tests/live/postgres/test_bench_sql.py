"""Short runs of the benchmarks on PostgreSQL's protocol."""

import json

import pytest
from click.testing import CliRunner

from argosy.bench.cli import main
from argosy.bench.harness.postgres import connect, missing_tools
from argosy.bench.scenarios.tpcc.database import TpccDatabase, TpccShape, outcomes
from argosy.bench.workloads.tpcc.consistency import violations

needs_postgres = pytest.mark.skipif(
    bool(missing_tools("pgbench", "psql", "pg_basebackup")), reason="needs the programs of Debian's postgresql"
)
FIRST_LINE = "ol_w_id = 1 AND ol_d_id = 1 AND ol_o_id = 1 AND ol_number = 1"
DAMAGES = {
    "UPDATE warehouse SET w_ytd = w_ytd + 1": {1, 8},
    "UPDATE district SET d_ytd = d_ytd + 1": {1, 9},
    "UPDATE district SET d_next_o_id = d_next_o_id + 1": {2},
    "INSERT INTO new_order VALUES (1, 1, -5), (1, 1, -1)": {3, 5},
    f"DELETE FROM order_line WHERE {FIRST_LINE}": {4, 6},
    f"UPDATE order_line SET ol_delivery_d = NULL WHERE {FIRST_LINE}": {7},
    "UPDATE customer SET c_ytd_payment = c_ytd_payment + 1, c_balance = c_balance - 1": {10},
    "UPDATE customer SET c_delivery_cnt = c_delivery_cnt + 1": {11},
    "UPDATE customer SET c_balance = c_balance + 1": {12},
}


def bench(*words: str) -> list[dict]:
    result = CliRunner().invoke(main, [*words, "--runs", "1", "--json"], catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return [json.loads(line) for line in result.stdout.splitlines()[1:]]


@pytest.fixture(scope="module")
def database(defaults_cluster):
    """Two small warehouses on two gateways, after every kind of transaction has run at both isolation levels."""
    with connect(defaults_cluster.urls[0]) as connection:
        connection.execute("CREATE DATABASE tpcc")
    urls = [f"{url.rpartition('/')[0]}/tpcc" for url in defaults_cluster.urls]
    loaded = TpccDatabase("argosy", urls, defaults_cluster.processes, TpccShape(1, 2, 0.001), 2)
    loaded.create()
    loaded.fill(1, lambda text: None)
    for isolation in ("read committed", "serializable"):
        trial = loaded.trial(isolation, 0.2, 1)
        while not all(trial.counts[name] for name in ("delivery", "stock-level", "order-status")):
            trial.run(0, 1)
    return loaded


def test_tpcc_leaves_a_consistent_database(database):
    database.verify(lambda text: None)
    assert "not an official result" in outcomes(database.trials[0], 1.0)["notice"]


@pytest.mark.long
def test_tpcc_notices_damage_and_lost_commits(database):
    counts = database.trials[0].counts + database.trials[1].counts
    with connect(database.urls[0]) as connection:

        def failed_checks(damage: str) -> set[str]:
            with connection.transaction(force_rollback=True):
                connection.execute(damage)
                found = violations(lambda text: connection.execute(text).fetchall(), database.size, counts)
            return {each.partition(":")[0] for each in found}

        for damage, conditions in DAMAGES.items():
            assert failed_checks(damage) >= {f"condition {number}" for number in conditions}, damage
        counts["payment"] += 1
        expected = {"the stock that was ordered", "the acknowledged payment transactions"}
        assert failed_checks("UPDATE stock SET s_ytd = s_ytd + 1") == expected


@pytest.mark.long
@needs_postgres
def test_tpcc_runs_beside_postgresql_and_its_standby():
    rows = bench("tpcc", "--peer", "postgresql", "--warehouses", "1", "--scale", "0.001", "--seconds", "1")
    assert [row["shape"]["isolation"] for row in rows] == ["read committed"] * 3 + ["serializable"] * 3
    assert [len(row.get("cpu_us_per_request", ())) for row in rows] == [3, 2, 0] * 2
    assert all(row["per_second"] > 0 and "not an official result" in row["notice"] for row in rows)


@pytest.mark.long
def test_tpcc_runs_under_the_cap():
    (row,) = bench(
        "scaling", "--keep-going", "--workload", "tpcc", "--nodes", "1", "--share", "0.3", "--seconds", "0.5"
    )
    assert (row["operation"], row["consistent"]) == ("scaling-tpcc", True)
    assert row["share_used"][0] < 0.4


@pytest.mark.long
@pytest.mark.parametrize("workload", ["insert", "tpcc-auto"])
def test_workload_runs_on_ranges_that_the_cluster_places(workload):
    (row,) = bench(
        "scaling", "--keep-going", "--workload", workload, "--nodes", "1", "--seconds", "0.5", "--settle", "1"
    )
    assert row["operation"] == f"scaling-{workload}"
    assert row["per_second"] > 0


@pytest.mark.long
@needs_postgres
def test_pgbench_does_not_retry_at_read_committed():
    rows = bench("pgbench", "--read-committed", "--scale", "1", "--seconds", "1")
    assert [row["isolation"] for row in rows] == ["read committed"] * 6
    assert [row["retries_per_transaction"] for row in rows if "peer" in row] == [0] * 4
