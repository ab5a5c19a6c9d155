"""The metrics of SQL and etcd, the dashboard, and the console's page of sessions, on a node with all gateways."""

import json
import re
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.client import HTTPConnection

import psycopg
import pytest
from prometheus_client.parser import text_string_to_metric_families

from argosy.bench.harness.cluster import START_SECONDS_MAX, wait_for
from argosy.bench.harness.processes import free_ports
from tests.argosy.gateway.alerts_support import GUIDE, promtool
from tests.argosy.gateway.browser import open_browser
from tests.live.gateway_support import HOSTILE, fetch
from tests.live.postgres.server import running_server

LOCK = "SELECT pg_advisory_xact_lock(1)"


class Node:
    def __init__(self, server, http_port, etcd_port):
        self.connect, self.http_port, self.etcd_port = server.connect, http_port, etcd_port

    def get(self, path):
        return fetch(HTTPConnection("127.0.0.1", self.http_port, timeout=START_SECONDS_MAX), path)[1]

    def samples(self):
        return [each for family in text_string_to_metric_families(self.get("/metrics")) for each in family.samples]

    def value(self, name, **labels):
        return next(
            (each.value for each in self.samples() if (each.name, each.labels) == (f"argosy_{name}", labels)), 0
        )

    def call_etcd(self, path, body):
        with closing(HTTPConnection("127.0.0.1", self.etcd_port, timeout=START_SECONDS_MAX)) as connection:
            connection.request("POST", f"/v3/{path}", json.dumps(body))
            return connection.getresponse().status


def check_etcd_metrics(node):
    assert [node.call_etcd("kv/put", {"key": key}) for key in ("YQ==", "Yg==", "")] == [200, 200, 400]
    node.call_etcd("no/such/method", {})
    # The gateway serves a page again for a moment, so a scrape can be older than these calls.
    wait_for("the last call", lambda: node.value("etcd_requests_total", method="unknown", code="UNIMPLEMENTED"))
    assert node.value("etcd_requests_total", method="KV/Put", code="OK") == 2
    assert node.value("etcd_requests_total", method="KV/Put", code="INVALID_ARGUMENT") == 1
    assert node.value("etcd_requests_total", method="unknown", code="UNIMPLEMENTED") == 1
    assert node.value("etcd_request_duration_seconds_count", method="KV/Put") == 3
    with socket.create_connection(("127.0.0.1", node.etcd_port)) as watcher:
        body = b'{"create_request": {"key": "YQ=="}}'
        watcher.sendall(
            b"POST /v3/watch HTTP/1.1\r\nhost: localhost\r\ncontent-length: %d\r\n\r\n%s" % (len(body), body)
        )
        wait_for("the watch", lambda: [node.value(f"etcd_{each}") for each in ("watches", "connections")] == [1, 1])
    wait_for("its end", lambda: node.value("etcd_requests_total", method="Watch/Watch", code="CANCELLED") == 1)
    assert node.value("etcd_open_calls") == 0


def check_sql_metrics(node):
    wait_for("the wait", lambda: node.value("sql_blocked_sessions") == 1)
    assert [node.value("sql_connections", state=each) for each in ("active", "idle", "idle in transaction")] == [
        1,
        0,
        1,
    ]
    assert node.value("sql_statement_duration_seconds_count", kind="select") == node.value("sql_rows_total") == 2
    assert (node.value("sql_errors_total", **{"class": "22"}), node.value("sql_logins_total")) == (1, 2)
    assert node.value("sql_oldest_transaction_seconds") > 0 and node.value("sql_range_requests_total") > 0
    assert node.value("gateway_process_resident_memory_bytes", protocol="pg") > 1 << 20


def check_console(node, browser, holder):
    browser.call("Page.navigate", url=f"http://127.0.0.1:{node.http_port}/")
    wait_for("the link", lambda: browser.evaluate("document.querySelector('a[href=activity]')?.href"))
    browser.evaluate("document.querySelector('a[href=activity]').click()")
    browser.expect("sessions", f"advisory lock of {holder.info.backend_pid}")
    assert browser.text("sessions").count(HOSTILE) == 2 and f'SELECT $1 AS "{HOSTILE}"' in browser.text("statements")
    assert "Idle in transaction1Waiting for a lock1" in browser.text("figures")
    assert "PostgreSQL" in browser.text("gateways") and "etcd" in browser.text("gateways")
    assert browser.evaluate("document.querySelectorAll('main img, main script').length") == 0
    assert "private" not in node.get("/api/activity")
    holder.close()
    browser.expect("session-extent", "1 of 1 session")


def dashboard_queries(node):
    dashboard = json.loads(node.get("/grafana.json"))
    return [target["expr"] for panel in dashboard["panels"] for target in panel.get("targets", ())]


def check_dashboard(node):
    """Check that each metric exists, with the labels by which its query selects, groups and names its series."""
    labels = {}
    for each in node.samples():
        labels.setdefault(each.name, {"job", "instance"}).update(each.labels)
    for query in dashboard_queries(node):
        (name,) = re.findall(r"(\w+)\{", query)
        grouped = re.findall(r"\w+", " ".join(re.findall(r"by \((.*?)\)", query)))
        assert {*grouped, *re.findall(r"(\w+)[=!]~", query)} <= labels[name], query
    names = {re.sub("^argosy_|_(bucket|sum|count)$", "", name) for name in labels if name.startswith("argosy_")}
    assert not [name for name in names if f"`{name}" not in GUIDE]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    ports = free_ports(2)
    options = [f"--{name}=127.0.0.1:{port}" for name, port in zip(("http", "etcd-listen"), ports, strict=True)]
    with running_server(tmp_path_factory.mktemp("activity"), *options) as server:
        started = Node(server, *ports)
        wait_for("the gateways", lambda: all(started.value("gateway_up", protocol=each) for each in ("pg", "etcd")))
        yield started
        assert "internal error" not in server.log.read_text()


def test_gateways_are_monitored(node, tmp_path):
    """One test, so that the workers of a parallel run start only one node."""
    check_etcd_metrics(node)
    with (
        closing(node.connect()) as waiter,
        ThreadPoolExecutor(1) as pool,
        closing(node.connect(application_name=HOSTILE)) as holder,
    ):
        with suppress(psycopg.errors.DivisionByZero):
            holder.execute("SELECT 1 / 0")
        holder.execute(f"BEGIN; {LOCK}; SELECT 'private' AS \"{HOSTILE}\"")
        waiting = pool.submit(waiter.execute, LOCK)
        check_sql_metrics(node)
        check_dashboard(node)
        with open_browser(tmp_path) as browser:
            check_console(node, browser, holder)
        waiting.result(START_SECONDS_MAX)
    assert wait_for("the end of the wait", lambda: node.value("sql_lock_wait_seconds_count")) == 1
    promtool("check", "metrics", stdin=node.get("/metrics"))
    rules = [{"record": "query", "expr": each.replace("$__rate_interval", "1m")} for each in dashboard_queries(node)]
    (tmp_path / "rules.yml").write_text(json.dumps({"groups": [{"name": "dashboard", "rules": rules}]}))
    promtool("check", "rules", "--lint=none", tmp_path / "rules.yml")
