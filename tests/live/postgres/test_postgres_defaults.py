"""The setting `--postgres-defaults` on real processes: its flags, and what a login gets with and without it."""

import json
import os
import re
import signal

import psycopg
import pytest

import argosy
from argosy.bench.harness.cluster import wait_for
from tests.argosy.cli.keys_support import run
from tests.argosy.gateway.postgres import wire
from tests.live.postgres.server import running_server


def isolation(connection):
    return connection.execute("SHOW transaction_isolation").fetchone()[0]


def rules(address, *options):
    return run("rules", "--connect", address, *options).stdout


def test_flag_of_start_gives_read_committed_and_refuses_an_unknown_database(defaults_cluster):
    for slot in defaults_cluster.ports:
        with defaults_cluster.connect(slot) as connection, defaults_cluster.connect(slot, "postgres") as other:
            assert isolation(connection) == isolation(other) == "read committed"
        with wire.Client(defaults_cluster.ports[slot], log_in=False) as client:
            client.send(wire.startup(user="argosy", database="mistyped"))
            assert client.read_until().endswith("E(3D000)")


def test_rules_turns_the_setting_off_and_on_for_later_logins(defaults_cluster):
    address, mistyped = defaults_cluster.address(), defaults_cluster.url(2, "mistyped")
    assert json.loads(rules(address, "--json"))["postgres_defaults"] is True
    with defaults_cluster.connect(2) as earlier:
        try:
            assert re.search(r"postgres defaults\W+off ", rules(address, "--no-postgres-defaults"))
            assert json.loads(rules(address, "--json"))["postgres_defaults"] is False
            with wire.Client(defaults_cluster.ports[2], log_in=False) as client:
                client.send(wire.startup(user="argosy", database="mistyped"))
                assert client.read_until().endswith("E(3D000)")
            with defaults_cluster.connect(2) as later:
                assert (isolation(earlier), isolation(later)) == ("read committed", "serializable")
        finally:
            assert json.loads(rules(address, "--postgres-defaults", "--json"))["postgres_defaults"] is True
    assert re.search(r"postgres defaults\W+on ", rules(address))
    with pytest.raises(psycopg.OperationalError, match='database "mistyped" does not exist'):
        psycopg.connect(mistyped)


@pytest.mark.long
def test_first_login_at_a_gateway_does_not_turn_the_setting_on_again(defaults_cluster):
    os.kill(defaults_cluster.gateway_pid(1), signal.SIGKILL)
    try:
        rules(defaults_cluster.address(), "--no-postgres-defaults")
        with defaults_cluster.connect(1) as connection:
            assert isolation(connection) == "serializable"
    finally:
        rules(defaults_cluster.address(), "--postgres-defaults")


def test_options_override_alter_database_which_overrides_the_default(defaults_cluster):
    def level(database, **options):
        with defaults_cluster.connect(2, database, **options) as connection:
            connection.execute("RESET ALL")
            return isolation(connection)

    with defaults_cluster.connect() as admin:
        admin.execute("CREATE DATABASE strict")
        admin.execute("ALTER DATABASE strict SET default_transaction_isolation = 'serializable'")
        assert (level("strict"), level("argosy")) == ("serializable", "read committed")
        assert level("strict", options=r"-c default_transaction_isolation=read\ committed") == "read committed"
        assert level("argosy", options="-c default_transaction_isolation=serializable") == "serializable"
        admin.execute("ALTER DATABASE strict RESET default_transaction_isolation")
        assert level("strict") == "read committed"


@pytest.mark.long
def test_cluster_that_was_started_with_the_flag_takes_a_restore(defaults_cluster, tmp_path):
    with defaults_cluster.connect() as connection:
        connection.execute("CREATE TABLE saved AS SELECT 7 AS n")
    with argosy.connect(defaults_cluster.address()) as db:
        db.backup(tmp_path / "backups")
    with running_server(tmp_path, "--postgres-defaults") as target:
        wait_for("the setting", lambda: json.loads(rules(target.address, "--json"))["postgres_defaults"])
        with argosy.connect(target.address) as db:
            db.restore(tmp_path / "backups")
        with target.connect() as connection:
            assert connection.execute("SELECT n FROM saved").fetchall() == [(7,)]
            assert isolation(connection) == "read committed"
