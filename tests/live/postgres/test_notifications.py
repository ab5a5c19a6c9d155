"""LISTEN and NOTIFY between the connections of two nodes."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from argosy.bench.harness.cluster import wait_for
from argosy.ranges.placement.protocol.access import Grant
from argosy.txn.access import editing
from tests.argosy.gateway.postgres import wire
from tests.live.postgres.logins_support import VERIFIER, access_control, fails, node  # noqa: F401

WAIT_SECONDS = 60


def receive(connection, count):
    return [each.payload for each in connection.notifies(timeout=WAIT_SECONDS, stop_after=count)]


@pytest.mark.long
def test_idle_listener_gets_the_commits_of_concurrent_senders_on_other_nodes(defaults_cluster):
    def send(sender):
        with defaults_cluster.connect(sender % 2 + 1) as connection:
            for number in range(20):
                connection.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
                connection.execute("SELECT pg_notify('jobs', %s)", [f"{sender} {number}"])
                connection.execute("COMMIT")

    with defaults_cluster.connect(1) as first, defaults_cluster.connect(2) as second:
        first.execute("LISTEN jobs")
        second.execute("LISTEN jobs")
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(send, range(4)))
        received = receive(first, 80)
        assert received == receive(second, 80)
    assert sorted(received, key=lambda each: each[0]) == [f"{a} {b}" for a in range(4) for b in range(20)]


def test_each_database_has_its_own_channels(defaults_cluster):
    with defaults_cluster.connect(1) as default:
        default.execute("CREATE DATABASE notified")
        with defaults_cluster.connect(1, "notified") as listener, defaults_cluster.connect(2, "notified") as sender:
            default.execute("LISTEN news")
            listener.execute("LISTEN news")
            default.execute("NOTIFY news, 'first'")
            sender.execute("SELECT pg_notify('news', %s)", ["é" * 3_999])
            default.execute("NOTIFY news, 'last'")
            (got,) = listener.notifies(timeout=WAIT_SECONDS, stop_after=1)
            assert got == psycopg.Notify("news", "é" * 3_999, sender.info.backend_pid)
            assert receive(default, 2) == ["first", "last"]


def test_notifications_come_before_ready_for_query_and_never_inside_a_transaction(server):
    with wire.Client(server.port) as client:
        for text, answer in (
            ("LISTEN own; NOTIFY own", "CCAZ"),
            ("BEGIN; NOTIFY own; COMMIT; BEGIN", "CCCCZ"),
            ("SELECT 1", "TDCZ"),
            ("NOTIFY own, 'second'; COMMIT", "CCAAZ"),
        ):
            client.send(wire.query(text))
            assert client.read_until("Z") == answer
        client.send(wire.run("NOTIFY own") + wire.SYNC)
        assert client.read_until("Z") == "12CAZ"


def test_notifications_do_not_keep_an_idle_session_alive(server, connection):
    with server.connect() as listener:
        listener.execute("LISTEN ticks; SET idle_session_timeout = '500ms'")

        def notify():
            connection.execute("NOTIFY ticks")
            receive(listener, 1)

        with pytest.raises(psycopg.OperationalError):
            wait_for("the end of the session", notify, pause=0.005)


def test_listening_needs_the_right_to_read_and_sending_the_right_to_write(node):  # noqa: F811
    node.change(editing.add_user, "reader", (Grant("read", "sql"),), VERIFIER)
    with access_control(node), node.gateway(), node.connect() as root, node.connect("reader") as reader:
        reader.execute("LISTEN news")
        assert fails(reader, "NOTIFY news, 'refused'") == "42501"
        root.execute("NOTIFY news, 'allowed'")
        assert receive(reader, 1) == ["allowed"]
        node.change(editing.revoke_roles, "reader", (Grant("read", "sql"),))
        with pytest.raises(psycopg.OperationalError):
            for _ in range(5_000):
                root.execute("NOTIFY news")
                receive(reader, 1)


@pytest.mark.long
def test_listener_that_falls_behind_is_disconnected_and_others_are_not(server, connection):
    with wire.Client(server.port) as slow, server.connect() as fast:
        slow.send(wire.query("LISTEN bulk; COMMIT; BEGIN"))
        slow.read_until("Z")
        fast.execute("LISTEN bulk")
        for _ in range(5):
            connection.execute("SELECT count(pg_notify('bulk', lpad(g::text, 7000))) FROM generate_series(1, 1000) g")
            assert list(map(int, receive(fast, 1_000))) == list(range(1, 1_001))
        assert slow.read_until() == "E(54000)"
