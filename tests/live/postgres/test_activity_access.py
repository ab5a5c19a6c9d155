"""Access control for listing and stopping sessions, and for the statistics of statements."""

import json

from click.testing import CliRunner

from argosy.bench.harness.cluster import wait_for
from argosy.cli import main
from argosy.ranges.placement.protocol.access import Grant
from argosy.txn.access import editing
from tests.argosy.runtime.remote_support import address_of
from tests.live.gateway_support import cli
from tests.live.postgres.logins_support import VERIFIER, access_control, fails, node  # noqa: F401


def column(connection, query):
    return [row[0] for row in connection.execute(query)]


def check_command(node, tmp_path, other_pid):  # noqa: F811
    cli("cert", "client", tmp_path, "--authority", node.tls_dir.parent / "ca", "--user", "ada")
    command = ["activity", "--connect", address_of(node.db), "--tls-dir", str(tmp_path)]
    shown = json.loads(cli(*command, "--json", "--statements", 100))
    assert {each["user"] for each in shown["sessions"] + shown["statements"]} == {"ada"} and not shown["gateways"]
    refused = CliRunner().invoke(main, [*command, "--terminate", str(other_pid)])
    assert refused.exit_code == 1 and "permission denied" in refused.stderr


def test_user_sees_and_stops_only_its_own_sessions(node, tmp_path):  # noqa: F811
    for name in ("ada", "bob"):
        node.change(editing.add_user, name, (Grant("write", "sql"),), VERIFIER)
    with access_control(node), node.gateway(), node.connect() as root, node.connect("bob") as bob:
        root.execute("ALTER DATABASE argosy SET log_min_duration_statement = '1h'")
        bob.execute("ALTER DATABASE argosy RESET ALL; ALTER DATABASE argosy SET log_min_duration_statement = 0")
        bob.execute("SELECT 1 AS bobs_secret")
        with node.connect("ada") as ada, node.connect("ada") as second:
            ada.execute("SET log_min_duration_statement = -1")
            assert column(ada, "SHOW log_min_duration_statement") == ["1h"]
            assert column(ada, "SELECT usename FROM pg_stat_activity") == ["ada", "ada"]
            everyone = "SELECT rolname FROM pg_stat_activity JOIN pg_roles ON oid = usesysid ORDER BY 1"
            assert column(root, everyone) == ["ada", "ada", "bob", "root"]
            hidden = "SELECT DISTINCT query FROM pg_stat_statements WHERE userid <> 10 OR queryid IS NULL"
            assert column(ada, hidden) == ["<insufficient privilege>"]
            assert "SELECT $1 AS bobs_secret" in column(root, hidden)
            for call in (
                f"pg_cancel_backend({bob.info.backend_pid})",
                f"pg_terminate_backend({root.info.backend_pid})",
            ):
                assert fails(ada, f"SELECT {call}") == "42501"
            assert fails(ada, "SELECT pg_stat_statements_reset()") == "42501"
            check_command(node, tmp_path, bob.info.backend_pid)
            assert column(ada, f"SELECT pg_terminate_backend({second.info.backend_pid}, 60000)") == [True]
            assert fails(second, "SELECT 1") and not fails(bob, "SELECT 1")
            assert column(root, f"SELECT pg_terminate_backend({bob.info.backend_pid}, 60000)") == [True]
            assert fails(bob, "SELECT 1")
            node.change(editing.grant_roles, "ada", (Grant("admin"),))
            wait_for("the new role", lambda: "root" in column(ada, "SELECT usename FROM pg_stat_activity"))
