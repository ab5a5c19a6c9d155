"""examples/order_service under uvicorn: on a directory, and on a cluster whose leader is killed."""

import json
import os
import socket
import subprocess
import sys
from contextlib import closing, contextmanager
from pathlib import Path
from uuid import UUID

import httpx
import pytest

from argosy import dbapi
from argosy.bench.harness.cluster import ProcessCluster

ROOT = Path(__file__).resolve().parents[2]
SECONDS = 120.0
ORDERS = [str(UUID(int=number)) for number in range(20)]


@contextmanager
def serve(tmp_path, **variables):
    log_path = tmp_path / "server.log"
    with socket.create_server(("127.0.0.1", 0)) as listener, log_path.open("w") as log:
        command = [sys.executable, "-m", "uvicorn", "--factory", "examples.order_service.app:create_app"]
        options = {"cwd": ROOT, "env": os.environ | variables, "stdout": log, "stderr": log}
        server = subprocess.Popen([*command, "--fd", str(listener.fileno())], pass_fds=[listener.fileno()], **options)
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        try:
            with httpx.Client(base_url=url, timeout=SECONDS, trust_env=False) as client:
                yield client
            server.terminate()
            server.wait(SECONDS)
        finally:
            server.kill()
            server.wait()
            print(log_path.read_text())
    assert "Traceback" not in log_path.read_text() and "shutdown complete" in log_path.read_text()


def place_and_follow(client, halfway=lambda: None):
    """Place all orders, and read one open stream of events until they have shipped."""
    with client.stream("GET", "/events") as stream:
        for order_id in ORDERS:
            if order_id == ORDERS[len(ORDERS) // 2]:
                halfway()
            while (response := client.put(f"/orders/{order_id}", json={"item": "fig", "quantity": 1})).is_error:
                assert response.status_code in (503, 504), response.text
        lines, shipped = stream.iter_lines(), []
        while len(shipped) < len(ORDERS):
            if (line := next(lines)).startswith("data: "):
                shipped += [each["new"]["id"] for each in json.loads(line[6:]) if each["new"]["status"] == "shipped"]
    assert sorted(shipped) == ORDERS


def shipments(dsn, **options):
    with closing(dbapi.connect(dsn, **options)) as connection:
        return [order_id for (order_id,) in connection.execute("SELECT order_id FROM shipments ORDER BY order_id")]


@pytest.mark.long
def test_embedded(tmp_path):
    with serve(tmp_path, ORDERS_DATA=str(tmp_path / "data")) as client:
        place_and_follow(client)
        assert client.get(f"/orders/{ORDERS[0]}").json() == {"item": "fig", "quantity": 1, "status": "shipped"}
        assert client.put(f"/orders/{ORDERS[0]}", json={"item": "pear", "quantity": 1}).status_code == 409
        assert client.get(f"/orders/{UUID(int=999)}").status_code == 404
        assert client.get("/events", headers={"Last-Event-ID": "-1"}).status_code == 400
    assert shipments(tmp_path / "data", shared=True) == ORDERS


@pytest.mark.long
def test_on_a_cluster(tmp_path):
    with ProcessCluster(str(tmp_path)) as cluster:
        cluster.start(3)
        with serve(tmp_path, ORDERS_CLUSTER=",".join(cluster.live_addresses())) as client:
            place_and_follow(client, lambda: cluster.kill(cluster.slot_of(cluster.leaders()[0])))
        assert shipments(cluster.live_addresses()) == ORDERS
