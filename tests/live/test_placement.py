"""Nine processes in three regions: a prefix and a database are pinned under load, and survive a kill."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from threading import Event

import pytest
from click.testing import CliRunner

import argosy
from argosy import dbapi
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.cli import main

REGIONS = {"us": {1, 4, 7}, "eu": {2, 5, 8}, "asia": {3, 6, 9}}
WAIT_SECONDS = 180.0


def run(cluster, *command):
    result = CliRunner().invoke(main, [*command, "--connect", ",".join(cluster.live_addresses())])
    assert result.exit_code == 0, result.output
    return result.stdout


def write(addresses, stop, acknowledged):
    number = 0
    with argosy.connect(addresses) as db, closing(dbapi.connect(addresses, autocommit=True)) as sql:
        while not stop.wait(0.05):
            number += 1
            with suppress(argosy.OutcomeUnknown, argosy.Unavailable, dbapi.OperationalError):
                db.put(f"asia/{number}", str(number))
                sql.execute("INSERT INTO orders VALUES (?)", (number,))
                acknowledged.append(number)


def wait_for_writes(acknowledged):
    wanted = len(acknowledged) + 10
    wait_for("further writes", lambda: len(acknowledged) >= wanted, WAIT_SECONDS)


def holders(cluster, rule):
    ranges = json.loads(run(cluster, "ranges", "--json"))
    return {replica["node"] for each in ranges if each["rule"] == rule for replica in each["replicas"]}


def check_data(cluster, addresses, acknowledged):
    assert holders(cluster, "prefix asia/") == REGIONS["asia"]
    assert holders(cluster, "database argosy") == REGIONS["eu"]
    with argosy.connect(addresses, timeout=60.0) as db, closing(dbapi.connect(addresses, timeout=60.0)) as sql:
        assert {int(value) for _, value in db.scan(prefix="asia/")} >= acknowledged
        assert {number for (number,) in sql.execute("SELECT id FROM orders")} >= acknowledged


@pytest.mark.long
def test_pinned_prefix_and_database_survive_a_kill():
    stop, acknowledged = Event(), []
    with ProcessCluster() as cluster, ThreadPoolExecutor(1) as thread:
        for count, region in enumerate(3 * list(REGIONS), 1):
            cluster.add_node("--label", f"region={region}")
            wait_for("the node to join", lambda count=count: len(cluster.nodes()) == count, WAIT_SECONDS)
        run(cluster, "sql", "-c", "CREATE TABLE orders (id INTEGER PRIMARY KEY)")
        addresses = ",".join(cluster.addresses)
        writer = thread.submit(write, addresses, stop, acknowledged)
        try:
            wait_for_writes(acknowledged)
            run(cluster, "placement", "set", "--prefix=asia/", "--require=region=asia", "--yes", "--no-wait")
            run(cluster, "placement", "set", "--database=argosy", "--require=region=eu", "--yes")
            run(cluster, "placement", "list", "--wait")
            pinned = [each for each in json.loads(run(cluster, "ranges", "--json")) if each["rule"] != "default"]
            assert len(pinned) == 2 and all(each["rule_met"] for each in pinned)
            # The other ranges span the regions, and would not survive the loss of two nodes at once.
            for each, region in zip(pinned, ("asia", "eu"), strict=True):
                victim = each["leader"] or each["replicas"][0]["node"]
                cluster.kill(victim)
                wait_for_writes(acknowledged)
                check_data(cluster, addresses, set(acknowledged))
                cluster.restart(victim, "--label", f"region={region}")
                cluster.wait_healthy(9, WAIT_SECONDS)
        finally:
            stop.set()
        writer.result()
        check_data(cluster, addresses, set(acknowledged))
