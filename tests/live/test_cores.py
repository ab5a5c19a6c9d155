"""`argosy start --cores` on real processes: growth, shared ports, supervision, and the commands on its directory."""

import json
import os
import shutil
import signal
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from http.client import HTTPConnection

import psycopg
import pytest
from click.testing import CliRunner
from prometheus_client.parser import text_string_to_metric_families

import argosy
from argosy.bench.harness.cluster import START_SECONDS_MAX, wait_for
from argosy.bench.harness.launcher import ARGOSY
from argosy.bench.harness.processes import free_ports
from argosy.cli import main
from tests.live.dev_support import is_alive
from tests.live.gateway_support import cli, fetch

KEYS = "abcd"


class Machine:
    """One data directory, and the supervisor that currently runs on it."""

    def __init__(self, launcher, directory):
        self._launcher, self.data = launcher, directory

    def start(self, cores, *options):
        command = [*ARGOSY, "start", f"--data={self.data}", "--listen=127.0.0.1:0", f"--cores={cores}", "--log-json"]
        self.process = self._launcher.launch(self.data.name, *command, *options)
        self.address = self.logged("serving", cores)[0]["address"]

    def logged(self, event, count=1):
        records = self.process.expect_events(event, count)
        assert all(map(json.loads, self.process.output().splitlines())), "each line of the shared log is a record"
        return records

    def pids(self):
        return [int(lock.read_text()) for lock in [self.data / "lock", *sorted(self.data.glob("store*/lock"))]]

    def ask(self, command):
        return json.loads(CliRunner().invoke(main, [command, f"--data={self.data}", "--json"]).stdout or "[]")

    def holders(self):
        return [[replica["node"] for replica in each["replicas"]] for each in self.ask("ranges")]


@pytest.fixture
def machine(launcher, tmp_path):
    return lambda name="data": Machine(launcher, tmp_path / name)


def fails(*arguments):
    result = CliRunner().invoke(main, list(map(str, arguments)))
    assert result.exit_code == 1, result.output
    return result.output


def check_sql_workers(url):
    with ExitStack() as stack, ThreadPoolExecutor(1) as pool:
        connections = {}
        for _ in range(40):  # A worker that is slow to wake up can miss some.
            connection = stack.enter_context(psycopg.connect(url, autocommit=True))
            connections[connection.info.backend_pid % 2] = connection
            if len(connections) == 2:
                break
        for holder, waiter in ((connections[0], connections[1]), (connections[1], connections[0])):
            holder.execute("SELECT pg_advisory_lock(7)")
            assert not waiter.execute("SELECT pg_try_advisory_lock(7)").fetchone()[0]
            # A cancel request goes to the worker with fewer connections, which is now the holder's.
            extra = []
            while sum(each.info.backend_pid % 2 == waiter.info.backend_pid % 2 for each in extra) < 2:
                extra.append(stack.enter_context(psycopg.connect(url)))
            for each in extra:
                if each.info.backend_pid % 2 == holder.info.backend_pid % 2:
                    each.close()
            waiting = pool.submit(waiter.execute, "SELECT pg_advisory_lock(7)")
            query = f"SELECT 1 FROM pg_locks WHERE NOT granted AND pid = {waiter.info.backend_pid}"
            try:
                wait_for("the wait", lambda: holder.execute(query).fetchall())  # noqa: B023
                waiter.cancel_safe()
                assert isinstance(waiting.exception(START_SECONDS_MAX), psycopg.errors.QueryCanceled)
                waiting = pool.submit(waiter.execute, "SELECT pg_advisory_lock(7)")
                blocked = "FROM pg_stat_activity WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))"
                query = f"SELECT pg_cancel_backend(pid) {blocked}"
                assert wait_for("the wait", lambda: holder.execute(query).fetchall()) == [(True,)]  # noqa: B023
                assert isinstance(waiting.exception(START_SECONDS_MAX), psycopg.errors.QueryCanceled)
            finally:
                holder.execute("SELECT pg_advisory_unlock(7)")
            for each in extra:
                each.close()


def check_metrics(port):
    page = fetch(HTTPConnection("127.0.0.1", port, timeout=START_SECONDS_MAX), "/metrics")[1]
    assert page.count("# TYPE argosy_replicas ") == 1
    families = {family.name: family.samples for family in text_string_to_metric_families(page)}
    assert {each.labels["store"]: each.value for each in families["argosy_node_id"]} == {"1": 1, "2": 2}
    for name in ("argosy_replicas", "argosy_disk_free_bytes", "process_resident_memory_bytes", "argosy_sql_logins"):
        assert {each.labels["store"] for each in families[name] if each.value} == {"1", "2"}


def check_stopped_directory(data, tmp_path):
    assert "holds 2 stores" in fails("start", "--data", data, "--listen=127.0.0.1:0")
    assert "--cores 2" in fails("get", "a", "--data", data)
    with pytest.raises(argosy.DirectoryError, match="holds 2 stores"):
        argosy.open(data)
    second = argosy.compact(data / "store2").size_after
    assert second < argosy.compact(data).size_before - second
    cli("check", "--data", data, "--salvage-to", tmp_path / "copy")
    assert (tmp_path / "copy/store2/identity").exists()
    assert "; node 2: " in cli("recover", "collect", "--data", data, "--output", tmp_path / "collected")


@pytest.mark.long
@pytest.mark.parametrize("host", [{}, {"host": "named"}])
def test_restart_without_labels_keeps_them_for_all_stores(machine, host):
    one = machine()
    one.start(1, "--label=region=eu", *[f"--label=host={name}" for name in host.values()])
    one.process.stop()
    one.start(2)
    first = {"region": "eu", "host": os.uname().nodename, **host}
    expected = [first, {**first, "first-store": "1"}]
    wait_for("the labels", lambda: [each["labels"] for each in one.ask("nodes")] == expected)


@pytest.mark.long
def test_directory_grows_to_two_cores_and_shrinks_again(machine, tmp_path):
    one, (pg_port, http_port) = machine(), free_ports(2)
    with argosy.open(one.data) as db:
        for key in KEYS:
            db.put(key, key)
    one.start(2, f"--pg-listen=127.0.0.1:{pg_port}", f"--http=127.0.0.1:{http_port}")
    for key in KEYS:
        cli("split", key, "--connect", one.address)
    workers = [each["gateway_pid"] for each in one.logged("the gateway is running", 3)]
    check_sql_workers(f"postgresql://argosy@127.0.0.1:{pg_port}/argosy")
    wait_for("evenly spread ranges", lambda: sorted(one.holders()) in ([[1]] * n + [[2]] * (5 - n) for n in (2, 3)))
    assert [dict(each["labels"])["host"] for each in one.ask("nodes")] == [os.uname().nodename] * 2
    check_metrics(http_port)

    os.kill(one.pids()[1], signal.SIGKILL)
    assert one.logged("the store has stopped and will be restarted")[0]["store"] == 2
    with argosy.connect(one.address, timeout=START_SECONDS_MAX) as db:
        assert [db.get(key) for key in KEYS] == [key.encode() for key in KEYS]
    processes = one.pids() + workers
    one.process.stop(signal.SIGKILL)
    wait_for("all processes to exit", lambda: not any(map(is_alive, processes)))
    check_stopped_directory(one.data, tmp_path)

    # After the kill, a split may be only in the log. A clean stop flushes it to the state store, which is counted.
    one.start(2)
    wait_for("a healthy cluster", lambda: one.ask("status")["healthy"])
    assert one.process.stop() == 0
    assert json.loads(cli("check", "--data", one.data, "--json"))["ranges"] == len(KEYS) + 1

    one.start(2)
    wait_for("a healthy cluster", lambda: one.ask("status")["healthy"])
    cli("decommission", 2, "--yes", "--data", one.data)
    one.logged("the store is not restarted")
    assert one.process.stop(signal.SIGINT) == 0
    (one.data / "store2").rename(tmp_path / "removed")
    with argosy.open(one.data) as db:
        assert [db.get(key) for key in KEYS] == [key.encode() for key in KEYS]


def test_check_counts_a_range_once_if_two_stores_hold_it(tmp_path):
    """A store keeps its replica for a moment after the range has moved to another."""
    argosy.open(tmp_path / "data").close()
    shutil.copytree(tmp_path / "data", tmp_path / "second").rename(tmp_path / "data/store2")
    assert json.loads(cli("check", "--data", tmp_path / "data", "--json"))["ranges"] == 1


def test_no_store_joins_if_the_port_of_one_is_taken(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        listen = f"--listen=127.0.0.1:{taken.getsockname()[1] - 1}"
        assert "store 2 needs a port" in fails("start", "--data", tmp_path / "data", listen, "--cores=2")
    assert not (tmp_path / "data").exists()
    assert "use a lower port" in fails("start", "--data", tmp_path, "--listen=127.0.0.1:65535", "--cores=2")


@pytest.mark.long
def test_machines_with_tls_are_replicated_drained_upgraded_and_removed_as_a_whole(machine, tmp_path):
    cli("cert", "ca", tmp_path / "ca")
    cli("cert", "node", tmp_path / "tls", "--authority", tmp_path / "ca")
    tls, machines = f"--tls-dir={tmp_path / 'tls'}", [machine(name) for name in "wxyz"]
    first, second, third, fourth = machines
    first.start(2, tls)
    join = f"--join={first.address}"
    for key in KEYS:
        cli("split", key, "--data", first.data)
    second.start(2, tls, join)
    third.start(2, tls, join)

    def is_on_machines(expected):
        return all(sorted((node + 1) // 2 for node in nodes) == expected for nodes in first.holders())

    wait_for("a replica on each machine", lambda: is_on_machines([1, 2, 3]) and not first.ask("status")["moving"])
    assert "only 2 nodes can hold them" in fails("decommission", 5, "--yes", "--data", first.data)
    cli("drain", 5, "--yes", "--data", first.data)
    assert [(each["state"], each["leaders"]) for each in first.ask("nodes")[4:]] == [("draining", 0)] * 2
    assert third.process.stop() == 0
    third.start(2, tls, join)
    wait_for("the end of the drain", lambda: (status := first.ask("status"))["healthy"] and not status["draining"])
    assert len(json.loads(cli("upgrade", "finalize", "--data", first.data, "--json"))["nodes"]) == 6

    fourth.start(2, tls, join)
    wait_for("eight nodes", lambda: (status := first.ask("status"))["healthy"] and status["nodes"] == 8)
    cli("decommission", 5, "--yes", "--data", first.data)
    assert third.process.wait(START_SECONDS_MAX) == 0 and is_on_machines([1, 2, 4])

    cli("put", "b", "kept", "--data", first.data)
    cli("get", "b", "--data", first.data)
    wait_for("settled ranges", lambda: not first.ask("status")["moving"])
    for each in (second, fourth, first):
        each.process.stop()
    cli("recover", "collect", "--data", first.data, "--output", collected := tmp_path / "collected")
    cli("recover", "plan", "--collected", collected, "--lost=3,4,7,8", "--output", plan := tmp_path / "plan")
    cli("recover", "apply", "--data", first.data, "--yes-lose-writes", plan)
    first.start(2, tls)
    assert cli("get", "b", "--data", first.data).strip() == "kept"


@pytest.mark.long
def test_restarted_stores_and_gateways_follow_a_renamed_directory(machine, tmp_path):
    server, port = machine(), free_ports(1)[0]
    server.start(2, f"--http=127.0.0.1:{port}")
    for store in server.logged("serving", 2):  # A store that dies before its event loop runs has failed to start.
        cli("put", "a", "1", "--connect", store["address"])
    server.data = server.data.rename(tmp_path / "moved")
    for pid in server.pids():
        os.kill(pid, signal.SIGKILL)
    server.logged("serving", 4)
    with argosy.connect(server.address, timeout=START_SECONDS_MAX) as db:
        assert db["a"] == b"1"
    connection = HTTPConnection("127.0.0.1", port, timeout=START_SECONDS_MAX)
    wait_for("the metrics", lambda: 'argosy_disk_free_bytes{store="2"}' in fetch(connection, "/metrics")[1])
    assert server.process.stop() == 0
    assert not (tmp_path / "data").exists()
