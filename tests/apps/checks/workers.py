"""The database of a check, and the processes that work on it at the same time."""

import multiprocessing
import sys
from concurrent.futures import ProcessPoolExecutor
from urllib.parse import urlsplit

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
