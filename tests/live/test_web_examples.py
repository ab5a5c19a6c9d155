"""The programs in examples/ under their real servers, with concurrent requests and a killed directory owner."""

import http.client
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import time
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import pytest

import argosy
from argosy import dbapi

EXAMPLES = Path(__file__).resolve().parents[2] / "examples"
SECONDS = 120.0
CLIENTS = 8
ITEMS = ("apple", "fig", "pear")


def wait_until(condition):
    deadline = time.monotonic() + SECONDS
    while not condition():
        assert time.monotonic() < deadline, "the condition did not come true"
        time.sleep(0.05)


class Server:
    """A server whose processes form their own process group. It is given its listening socket."""

    def __init__(self, spawn, port, data):
        self.spawn, self.port, self.data = spawn, port, data
        self.processes = [spawn()]

    @property
    def pid(self):
        return self.processes[-1].pid

    def request(self, method, path, body=None):
        """Return the status and the body of the response. The status is None if the connection failed."""
        with closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=SECONDS)) as connection:
            try:
                connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
                response = connection.getresponse()
                text = response.read()
            except (ConnectionError, http.client.HTTPException) as error:
                return None, error
        return response.status, json.loads(text) if response.status == 200 else text

    def get(self, path):
        status, body = self.request("GET", path)
        assert status == 200, body
        return body

    def owner(self):
        """Return the pid in the lock file, or None while it is being rewritten."""
        text = (self.data / "lock").read_text().strip()
        return int(text) if text else None

    def kill_owner(self):
        pid = self.owner()
        assert os.getpgid(pid) == self.pid, "only a process of this server may be killed"
        os.kill(pid, signal.SIGKILL)
        if pid == self.pid:  # gunicorn's workers exit without their master, so restart it as a service manager would.
            self.processes.append(self.spawn())
        wait_until(lambda: self.owner() not in (pid, None))


@contextmanager
def serve(example, tmp_path, *arguments):
    """Run an example under a server. The descriptor of the listening socket replaces `{fd}` in the arguments."""
    data, log_path = tmp_path / "data", tmp_path / "server.log"
    search_path = os.pathsep.join([str(EXAMPLES / example), str(Path(argosy.__file__).parents[1])])
    environment = {**os.environ, "ARGOSY_DATA": str(data), "PYTHONPATH": search_path}
    environment.update(HOME=str(tmp_path), XDG_RUNTIME_DIR=str(tmp_path))  # for gunicorn's control socket
    with socket.create_server(("127.0.0.1", 0)) as listener, log_path.open("w") as log:
        command = [sys.executable, "-m", *(each.format(fd=listener.fileno()) for each in arguments), "app:app"]
        options = {"cwd": tmp_path, "env": environment, "stdout": log, "stderr": log, "pass_fds": [listener.fileno()]}
        server = Server(lambda: subprocess.Popen(command, process_group=0, **options), listener.getsockname()[1], data)
        try:
            assert server.get("/totals") == {}
            yield server
            server.processes[-1].terminate()
            server.processes[-1].wait(SECONDS)
        finally:
            for process in server.processes:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                process.wait()
            print(log_path.read_text())
    assert "Traceback" not in log_path.read_text()


def write_concurrently(server, writes):
    with ThreadPoolExecutor(CLIENTS) as pool:
        responses = list(pool.map(lambda write: server.request("PUT", *write), writes))
    assert [each for each in responses if each[0] != 200] == []


def kill_owner_under_load(server, make_write):
    """Kill the directory's owner while clients write, and return the number of writes, which are all acknowledged.

    A write without an acknowledgement is repeated. An acknowledged one never is, so its loss shows in the totals.
    """
    numbers, acknowledged, stop = iter(range(sys.maxsize)), [], threading.Event()

    def client():
        while not stop.is_set():
            write, deadline = make_write(next(numbers)), time.monotonic() + SECONDS
            while (response := server.request("PUT", *write))[0] != 200:
                assert response[0] in (None, 503, 504) and time.monotonic() < deadline, response
            acknowledged.append(write)

    def wait_for_writes(count):
        target = len(acknowledged) + count
        wait_until(lambda: len(acknowledged) >= target or any(each.done() for each in clients))

    with ThreadPoolExecutor(CLIENTS) as pool:
        clients = [pool.submit(client) for _ in range(CLIENTS)]
        try:
            wait_for_writes(30)
            server.kill_owner()
            wait_for_writes(30)
        finally:
            stop.set()
    for each in clients:
        each.result()
    return len(acknowledged)


def totals_of(numbers):
    return Counter(ITEMS[number % len(ITEMS)] for number in numbers)


def order_or_profile(number):
    if number % 2:
        return f"/profiles/{number}", {"email": f"{number}@example.com"}
    return f"/orders/{uuid.UUID(int=number)}", {"item": ITEMS[number % len(ITEMS)], "quantity": 1}


def ballot(number):
    return (f"/ballots/{uuid.UUID(int=number)}/{ITEMS[number % len(ITEMS)]}",)


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("workers", [1, 3])
def test_fastapi_service(tmp_path, workers):
    # uvicorn kills a worker that misses a health check, which a busy machine can cause. If a worker is killed during a
    # check, uvicorn ignores signals until that check times out, so the timeout must stay well below SECONDS.
    options = ("--workers", str(workers), "--timeout-worker-healthcheck", "30", "--no-access-log")
    with serve("fastapi_service", tmp_path, "uvicorn", "--fd", "{fd}", *options) as server:
        write_concurrently(server, map(order_or_profile, [*range(80), *range(10)]))
        assert server.get("/totals") == totals_of(range(0, 80, 2))
        assert server.get("/profiles/79") == {"email": "79@example.com"}
        assert server.request("GET", "/profiles/80")[0] == 404
        assert server.request("GET", f"/profiles/{10**700}")[0] == 422
        count = 80
        if workers > 1:
            count += kill_owner_under_load(server, lambda number: order_or_profile(80 + number))
            assert server.get("/totals") == totals_of(range(0, count, 2))
    with argosy.open(server.data, shared=True) as db, closing(dbapi.connect(db)) as connection:
        assert list(db.mapping("profiles").keys()) == list(range(1, count, 2))
        assert connection.execute("SELECT count(*) FROM orders").fetchone() == (len(range(0, count, 2)),)


@pytest.mark.long
@pytest.mark.parametrize("preload", [False, True])
def test_flask_application(tmp_path, preload):
    options = ("--workers", "3", "--timeout", "120", *(["--preload"] if preload else []))
    with serve("flask_app", tmp_path, "gunicorn", "--bind", "fd://{fd}", *options) as server:
        write_concurrently(server, map(ballot, [*range(80), *range(10)]))
        assert server.get("/totals") == totals_of(range(80))
        assert server.get(f"/ballots/{uuid.UUID(int=1)}") == {"choice": ITEMS[1]}
        assert (server.owner() == server.pid) == preload
        count = 80 + kill_owner_under_load(server, lambda number: ballot(80 + number))
        assert server.get("/totals") == totals_of(range(count))
    with argosy.open(server.data, shared=True) as db:
        assert list(db.mapping("ballots").keys()) == [uuid.UUID(int=number) for number in range(count)]
