"""The HTTP and TCP health checks of a service instance.

They run in the process that registered the instance, each in a short-lived thread. A node never runs one, because any
client could then make it connect to any address.
"""

import socket
from contextlib import closing
from urllib.parse import urlsplit
lazy import http.client
lazy import ssl

from argosy.node.base.clock import Clock, Duration, to_seconds
from argosy.node.base.threads import new_thread
from argosy.txn.protocol.errors import BadInput, BadType
from argosy.txn.recipes.registry import Probe

INTERVAL_SECONDS = 5.0
TIMEOUT_SECONDS = 2.0
SECONDS_MIN = 0.01
SECONDS_MAX = 3_600.0


class Check:
    """A health check that runs every `interval` seconds, and fails if it takes longer than `timeout` seconds."""

    def __init__(self, interval: Duration, timeout: Duration) -> None:
        self.interval = _check_seconds(interval, "interval")
        self.timeout = _check_seconds(timeout, "timeout")

    def _failure(self) -> str:
        """Run the check, and return why it failed, or an empty string. An exception is a failure too."""
        raise NotImplementedError


class Http(Check):
    """A check that passes if a GET of `url` has a 2xx status. It follows no redirect and uses no proxy."""

    def __init__(self, url: str, *, interval: Duration = INTERVAL_SECONDS, timeout: Duration = TIMEOUT_SECONDS) -> None:
        super().__init__(interval, timeout)
        example = "http://127.0.0.1:8000/health"
        self._host, port = _split_host(url, url, example)
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https"):
            raise BadInput(f"the URL of a health check must start with http:// or https://, as in {example}")
        self.url = url
        self._secure = parts.scheme == "https"
        self._port = port or (443 if self._secure else 80)
        self._target = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")

    def _failure(self) -> str:
        connection = http.client.HTTPConnection(self._host, self._port, timeout=self.timeout)
        if self._secure:
            context = ssl.create_default_context()
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # That refuses an authority from a plain `openssl req`.
            connection = http.client.HTTPSConnection(self._host, self._port, timeout=self.timeout, context=context)
        with closing(connection):
            connection.request("GET", self._target, headers={"Connection": "close", "User-Agent": "argosy"})
            with connection.getresponse() as response:
                return "" if 200 <= response.status < 300 else f"HTTP status {response.status}"


class Tcp(Check):
    """A check that passes if `address`, which is `host:port`, accepts a connection."""

    def __init__(
        self, address: str, *, interval: Duration = INTERVAL_SECONDS, timeout: Duration = TIMEOUT_SECONDS
    ) -> None:
        super().__init__(interval, timeout)
        example = "127.0.0.1:8000"
        self._host, self._port = _split_host(address, f"//{address}", example)
        if not self._port or any(each in address for each in "/?#"):
            raise BadInput(f"the address of a TCP check must be host:port, as in {example}, not {address!r}")
        self.address = address

    def _failure(self) -> str:
        socket.create_connection((self._host, self._port), self.timeout).close()
        return ""


def _split_host(given: object, url: str, example: str) -> tuple[str, int]:
    """Return the host of a URL, and its port or 0. Raises BadInput."""
    if not isinstance(given, str):
        raise BadType(f"the target of a health check must be a str such as {example!r}, not {type(given).__name__}")
    try:
        parts = urlsplit(url)
        host, port = parts.hostname, parts.port
    except ValueError:
        host, port = None, None
    else:
        if "@" in parts.netloc:
            raise BadInput("the target of a health check must not contain a user name or password")
    if not host or port == 0 or not (given.isascii() and given.isprintable()) or " " in given:
        raise BadInput(f"the target of a health check must look like {example}, not {given!r}")
    return host, port or 0


def _check_seconds(seconds: object, name: str) -> float:
    seconds = to_seconds(seconds)
    if isinstance(seconds, bool) or not isinstance(seconds, (int, float)):
        raise BadType(f"the {name} of a health check must be a number of seconds, not {seconds!r}")
    if not SECONDS_MIN <= seconds <= SECONDS_MAX:
        raise BadInput(
            f"the {name} of a health check must be from {SECONDS_MIN:g} to {SECONDS_MAX:g} seconds, not {seconds!r}"
        )
    return float(seconds)


class ThreadProbe(Probe):
    """The runs of one check. A run that hangs, as in a name lookup, fails at its timeout and blocks further runs."""

    def __init__(self, check: object) -> None:
        if not isinstance(check, Check):
            raise BadType(f"check must be argosy.Http(url) or argosy.Tcp(address), not {type(check).__name__}")
        self._check = check
        self._clock = Clock()
        self._running = False
        self._result: str | None = None
        self._deadline = 0.0

    def interval(self) -> float:
        """Return the seconds between two checks."""
        return self._check.interval

    def start(self) -> None:
        """Begin a check, unless the previous one still runs."""
        if self._running:
            return
        self._running, self._result, self._deadline = True, None, self._clock.now() + self._check.timeout
        try:
            new_thread("argosy health check", self._run).start()
        except RuntimeError as error:  # The process has too many threads, or is shutting down.
            self._running, self._result = False, str(error)

    def poll(self) -> str | None:
        """Return None while the check runs, and then the reason for its failure, which is empty after a success."""
        if self._result is None and self._clock.now() >= self._deadline:
            return f"no answer within {self._check.timeout:g} s"
        return self._result

    def _run(self) -> None:
        try:
            self._result = self._check._failure()
        except (OSError, ValueError, http.client.HTTPException) as error:
            self._result = str(error) or type(error).__name__
        finally:
            self._running = False
