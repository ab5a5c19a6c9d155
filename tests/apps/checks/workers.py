"""The database of a check, the processes that work on it at the same time, and the servers of applications."""

import json
import multiprocessing
import socket
import subprocess
import sys
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager, suppress
from urllib.error import HTTPError
from urllib.parse import urlsplit
from urllib.request import ProxyHandler, Request, build_opener

URLS = sys.argv[1:]
WORKERS = 4


def url_of(worker, driver=None):
    """Return the URL of a worker's node. SQLAlchemy needs the name of a `driver` in it."""
    parts = urlsplit(URLS[worker % len(URLS)])
    return (parts._replace(scheme=f"postgresql+{driver}") if driver else parts).geturl()


def login_of(worker):
    """Return the host, port, user and database of a worker's node."""
    parts = urlsplit(url_of(worker))
    return parts.hostname, parts.port, parts.username, parts.path.removeprefix("/")


def in_workers(function):
    """Call `function(worker)` in each of the worker processes. Returns the results, or raises the first exception."""
    context = multiprocessing.get_context("fork")
    with ProcessPoolExecutor(WORKERS, context, initializer=context.Barrier(WORKERS).wait) as pool:
        return list(pool.map(function, range(WORKERS)))


def free_port():
    """Return a loopback port on which nothing listens."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def call(url, authorization, method="GET", body=None):
    """Send a request to the JSON interface of a server, and return the decoded answer, if it has one."""
    headers = {"Authorization": authorization, "Content-Type": "application/json"}
    request = Request(url, None if body is None else json.dumps(body).encode(), headers, method=method)
    try:
        with build_opener(ProxyHandler({})).open(request) as response:
            return json.loads(response.read() or "null")
    except HTTPError as error:  # A worker could not pass this one on.
        raise AssertionError(f"{method} {url}: {error.code} {error.read()}") from None


@contextmanager
def serving(command, port, **options):
    """Run a server during the block, which begins when it listens on a loopback port."""
    with subprocess.Popen(command, **options) as server:
        try:
            while True:
                with socket.socket() as probe:
                    if probe.connect_ex(("127.0.0.1", port)) == 0:
                        break
                with suppress(subprocess.TimeoutExpired):
                    raise AssertionError(f"{command[0]} has ended with the status {server.wait(0.2)}")
            yield
        finally:
            server.terminate()
