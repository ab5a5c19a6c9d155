"""pgbench's TPC-B-like transactions on three nodes, of which one is killed."""

import signal

import pytest

from argosy.bench.harness.cluster import CLUSTER_SETTINGS, START_SECONDS_MAX, wait_for
from argosy.bench.harness.postgres import find_program
from argosy.bench.scenarios.pgbench.cluster import PostgresCluster
from argosy.bench.scenarios.pgbench.programs import can_retry, parse_report
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.runtime import remote
from argosy.sql.storage.catalog import all_tables

GATEWAY, VICTIM = 2, 1  # slots; the first node also leads the placement driver at first
TRANSACTIONS_PER_PHASE = 40


@pytest.fixture
def cluster():
    if not (can_retry() and find_program("psql")):
        pytest.skip("needs psql and pgbench 15 or later; they are in Debian's postgresql, which .ci/run unpacks")
    with PostgresCluster() as started:
        started.start(3, CLUSTER_SETTINGS)
        yield started


def split_off_branches(cluster):
    """Start a range at the branches, so that each commit spans two ranges."""
    with remote.open_connection(cluster.address(), None) as (connection, driver):
        tables = driver.run(all_tables(connection.core.with_keyspace(SQL_SPACE).begin()))
    prefixes = {each.name: each.prefix for each in tables}
    assert min(prefixes.values()) < prefixes["pgbench_branches"]
    cluster.split_at([prefixes["pgbench_branches"]], key_space=SQL_SPACE)


def move_leaders_to(cluster, slot):
    node = next(each.node for each in cluster.nodes() if each.address == cluster.addresses[slot - 1])

    def leads_all():
        others = [each for each in cluster.ranges() if each.leader != node]
        with remote.admin_client(cluster.address()) as send:
            for each in others:
                send(MoveLeader(each.descriptor.group_id, node))  # A refusal is followed by another attempt.
        return not others

    wait_for("the leaders to move", leads_all)


def wait_for_transactions(clients, pgbench):
    def count():
        assert pgbench.poll() is None, pgbench.stdout.read()
        return int(clients.query("SELECT count(*) FROM pgbench_history")[0])

    wanted = count() + TRANSACTIONS_PER_PHASE
    wait_for("more transactions", lambda: count() >= wanted)


def test_balances_add_up_after_a_leader_is_killed(cluster):
    clients = cluster.clients(GATEWAY)
    clients.load(scale=1)
    split_off_branches(cluster)
    options = ["--builtin=tpcb-like", "--protocol=prepared", "--client=4", "--max-tries=0", "--time=3600"]
    with clients.start("pgbench", "--no-vacuum", *options) as pgbench:
        wait_for_transactions(clients, pgbench)
        move_leaders_to(cluster, VICTIM)
        cluster.kill(VICTIM)
        wait_for_transactions(clients, pgbench)
        pgbench.send_signal(signal.SIGALRM)  # This is how pgbench learns that its time is up.
        output, _ = pgbench.communicate(timeout=START_SECONDS_MAX)
    assert pgbench.returncode == 0, output  # Any error other than 40001 would have aborted a client.
    totals = clients.totals()
    assert totals.agree, totals
    assert totals.transactions == parse_report(output).transactions >= 2 * TRANSACTIONS_PER_PHASE
