"""The gateway on real processes: metrics, health checks, the console in a browser, TLS and supervision."""

import base64
import json
import os
import re
import signal
import ssl
from http.client import HTTPSConnection

import pytest

import argosy
from argosy.bench.harness.cluster import START_SECONDS_MAX, wait_for
from argosy.bench.harness.processes import free_ports
from argosy.gateway.http.metrics import ALERT_RULES
from argosy.ranges.placement.protocol.decommission import AdminNodeOperation
from tests.argosy.gateway.alerts_support import GUIDE, promtool
from tests.argosy.gateway.browser import open_browser
from tests.live.dev_support import is_alive
from tests.live.gateway_support import HOSTILE, Cluster, cli, fetch

# Replaces the cluster's ranges with 10,000 others.
MANY_RANGES = """
const original = fetch;
window.fetch = async (url, options) => {
  if (!url.pathname.endsWith("ranges")) return original(url, options);
  const ranges = Array.from({length: 10000}, (_, i) => [i + 1, `k${10000 + i}`, 1 + i % 3, [1, 2, 3], [], i, i]);
  return Response.json({time: Date.now() / 1000, ranges});
};
"""
FIND_CHANGES = """
import("./static/ranges.js").then(({parseRanges, findChanges}) => findChanges(
  parseRanges([[1, "", 1, [1, 2, 3]], [2, "b", 1, [1, 2, 3]], [3, "c", 1, [1, 2, 3]], [4, "d", 1, [1, 2, 3]]]),
  parseRanges([[1, "", 1, [1, 2, 3]], [3, "c", 1, [1, 2, 4]], [4, "d", 2, [1, 2, 3]], [5, "e", 1, [1, 2, 3]]])))
"""


def contend(db):
    """Make a transaction conflict, which aborts its commit and makes its retry queue for the key."""
    attempts = []

    def update(tx):
        attempts.append(tx.get(HOSTILE))
        if len(attempts) == 1:
            db.put(HOSTILE, "other")
        tx.put(HOSTILE, "mine")

    db.run(update)


def check_metrics(cluster):
    with argosy.connect(cluster.address()) as db:
        for number in range(20):
            db.put(f"key{number}", "value")
        assert cluster.total("requests_total", "put", "ok") >= 20
        contend(db)
        lease = db.lease(600)
        wait_for("the lease to be counted", lambda: cluster.total("leases") == 1)
        lease.revoke()
    assert cluster.total("aborts_total", "read_conflict") >= 1
    assert cluster.total("request_duration_seconds_count", "put") > 0
    assert cluster.total("fsync_duration_seconds_count") >= 20 and cluster.total("elections_total") >= 2
    wait_for("one report of the cluster", lambda: cluster.total("cluster_nodes") == 3)
    names = {key[0] for slot in cluster.ports for key in cluster.metrics(slot) if key[0].startswith("argosy_")}
    assert set(re.findall(r"argosy_\w+", ALERT_RULES.read_text())) - names == {
        "argosy_certificate_expiry_timestamp_seconds",
        "argosy_cluster_gc_blocking_range",  # All ranges are available.
        "argosy_backup_interval_seconds",  # This and the next need --backup-to.
        "argosy_backup_timestamp_seconds",
    }
    assert not [name for name in names if f"`{re.sub('^argosy_|_(bucket|sum|count)$', '', name)}" not in GUIDE]


def check_console(cluster, browser):
    url = f"http://127.0.0.1:{cluster.ports[1]}/"
    browser.call("Page.navigate", url=url)
    browser.expect("tolerance", "Tolerates 1 more node failure")
    browser.expect("extent", "1 range")
    browser.expect("contended", HOSTILE)
    cluster.split_at([HOSTILE.encode()])
    browser.expect("extent", "2 ranges")
    browser.expect("events", "Range 2 split from range 1")
    browser.call("Runtime.evaluate", expression="document.getElementById('find').focus()")
    browser.call("Input.insertText", text="zebra")
    browser.expect("detail", f"{HOSTILE} to the end")
    assert HOSTILE in browser.text("nodes")
    assert browser.evaluate("document.querySelectorAll('main img, main script').length") == 0

    browser.evaluate(MANY_RANGES)
    browser.expect("extent", "10,000 ranges")
    browser.evaluate("document.querySelector('#hottest td').click()")
    browser.expect("detail", "Range 10000")
    browser.expect("extent", "60 of 10,000 ranges")
    changes = browser.evaluate(FIND_CHANGES)
    assert [tuple(each.values()) for each in changes] == [
        (1, "merge"), (3, "move", 3, 4), (4, "leader", 1, 2), (5, "split"),
    ]  # fmt: skip
    browser.call("Page.navigate", url=url)


def check_health(cluster):
    assert cluster.expect(2, "/health/ready", "true") == 200
    cluster.request(AdminNodeOperation(json.loads(cluster.get(2, "/health/live")[1])["node"], "drain"))
    assert cluster.expect(2, "/health/ready", "is drained") == 503
    assert cluster.get(2, "/health/live")[0] == 200

    cluster.processes[2].send_signal(signal.SIGSTOP)
    assert cluster.get(3, "/health/live")[0] == 503
    assert cluster.metrics(3)["argosy_node_up",] == 0
    cluster.processes[2].send_signal(signal.SIGCONT)
    cluster.expect(3, "/health/live", "true")


@pytest.mark.long
def test_cluster_is_monitored_through_failures(tmp_path):
    """One test, so that the workers of a parallel run start only one cluster."""
    with Cluster() as cluster:
        cluster.start(3)
        check_metrics(cluster)
        check_health(cluster)
        os.kill(cluster.gateway_pids(3)[0], signal.SIGKILL)
        wait_for("a new gateway", lambda: len(cluster.gateway_pids(3)) == 2)
        cluster.expect(3, "/health/live", "true")
        pages = [cluster.get(slot, "/metrics")[1] for slot in cluster.ports]

        with open_browser(tmp_path) as browser:
            check_console(cluster, browser)
            cluster.kill(3)
            wait_for("the gateway to exit with its node", lambda: not is_alive(cluster.gateway_pids(3)[1]))
            browser.expect("health", "Degraded")
            browser.expect("tolerance", "no further node failure")
            cluster.kill(2)
            assert cluster.expect(1, "/health/ready", "cannot reach a majority") == 503
            assert cluster.get(1, "/health/live")[0] == 200
            browser.expect("health", "No quorum")
            browser.call("Page.reload")
            browser.expect("extent", "2 ranges in key order, as of")
            cluster.kill(1)
            browser.expect("health", "No connection")
    for page in pages:
        promtool("check", "metrics", stdin=page)


@pytest.mark.long
def test_console_names_the_ranges_of_a_table(tmp_path):
    with Cluster() as cluster, open_browser(tmp_path) as browser:
        cluster.start(3)
        connect = f"--connect={cluster.addresses[0]}"
        cli("sql", connect, "-c", "CREATE TABLE orders (id INTEGER, note TEXT, PRIMARY KEY (id, note))")
        cli("split", connect, "--table=orders", *range(500, 3500, 500), f"4000,{HOSTILE}")
        browser.call("Page.navigate", url=f"http://127.0.0.1:{cluster.ports[1]}/")
        browser.expect("extent", "8 ranges")
        browser.expect("events", "split from range")

        def find(key):
            browser.evaluate("document.getElementById('find').select()")
            browser.call("Input.insertText", text=key)
            return browser.text("detail")

        wait_for("names", lambda: "orders(500) to sql:argosy.orders(1000)" in find("sql:argosy.orders(700)"))
        wait_for("the last range", lambda: f"(4000, '{HOSTILE}') to the end" in find("etcd:/m"))
        assert browser.evaluate("document.querySelectorAll('main img, main script').length") == 0
        browser.screenshot(tmp_path / "console.png")


def test_tls_follows_renewals_and_console_needs_an_admin(tmp_path):
    authority, node, admin = (tmp_path / name for name in ("authority", "node", "admin"))
    cli("cert", "ca", authority)
    cli("cert", "node", node, "--authority", authority)
    cli("cert", "client", admin, "--authority", authority, "--user", "ada")
    context = ssl.create_default_context(cafile=authority / "ca.crt")

    with Cluster() as cluster:

        def get(path, password=None):
            connection = HTTPSConnection("127.0.0.1", cluster.ports[1], timeout=START_SECONDS_MAX, context=context)
            login = {"Authorization": f"Basic {base64.b64encode(password).decode()}"} if password else {}
            return fetch(connection, path, Host="db1.example", **login)

        listen, advertised = (f"127.0.0.1:{port}" for port in free_ports(2))  # Nothing listens at the second.
        cluster.addresses.append(listen)
        cluster.processes.append(cluster._spawn(1, [f"--tls-dir={node}", f"--advertise={advertised}"]))
        wait_for("the gateway", lambda: cluster.gateway_pids(1))
        with pytest.raises(ssl.SSLCertVerificationError, match="mismatch"):
            get("/health/live")
        cli("cert", "node", node, "--authority", authority, "--host", "127.0.0.1", "--host", "db1.example")
        cli("cert", "node", node, "--authority", authority, "--days", "100")
        assert json.loads(cli("cert", "show", node, "--json"))[1]["hosts"] == ["127.0.0.1", "db1.example"]
        wait_for("readiness", lambda: get("/health/ready")[0] == 200)
        assert get("/api/overview")[0] == 401
        anonymous, context = context, ssl.create_default_context(cafile=authority / "ca.crt")
        context.load_cert_chain(admin / "client.crt", admin / "client.key")
        wait_for("the console", lambda: '"healthy":true' in get("/api/overview")[1])
        context = anonymous

        data = f"--data={cluster.directory / 'n1'}"
        cli("auth", "user", "add", "ada", "--role=admin", "--password-stdin", data, stdin="correct horse")
        cli("auth", "enable", data)
        wait_for("the login", lambda: "log in with a user name" in get("/")[1])
        guarded = ("/api/overview", "/api/ranges", "/api/activity", "/api/find?key=a", "/api/times?range=1")
        assert {get(path)[0] for path in (*guarded, "/activity", "/static/main.js")} <= {401, 503}
        wait_for("the console", lambda: get("/api/ranges", b"ada:correct horse")[0] == 200)
        wait_for("the sessions", lambda: '"sessions":[]' in get("/api/activity", b"ada:correct horse")[1])
        assert 'argosy_certificate_expiry_timestamp_seconds{file="node.crt"}' in get("/metrics")[1]

        cluster.processes[0].terminate()
        assert cluster.processes[0].wait(START_SECONDS_MAX) == 0
        assert not is_alive(*cluster.gateway_pids(1))
        assert "[error" not in (cluster.directory / "n1.log").read_text()


@pytest.mark.long
def test_restarted_node_becomes_ready_with_idle_and_outdated_ranges():
    with Cluster() as cluster:
        cluster.start(3)
        cluster.split_at([b"idle", b"missed"])
        wait_for("the first gateway", lambda: cluster.gateway_pids(3))
        cluster.kill(3)
        with argosy.connect(cluster.address()) as db:
            db.batch((f"missed{number}", os.urandom(100_000)) for number in range(500))
        cluster.restart(3)
        wait_for("the new gateway", lambda: len(cluster.gateway_pids(3)) == 2)
        assert cluster.expect(3, "/health/ready", "true") == 200
