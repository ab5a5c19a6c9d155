"""The monitoring of nodes that follow the checklist: their metrics, their logs and their exits."""

import re
import ssl
import threading
import time
from contextlib import closing
from http.client import HTTPException, HTTPSConnection
from pathlib import Path

from argosy.bench.harness.launcher import LoggedProcess
from argosy.bench.results.errors import BenchFailed
from tests.production.checklist import Checklist

SCRAPE_PAUSE_SECONDS = 2.0
SILENT_SECONDS_MAX = 30.0
START_SECONDS_MAX = 120.0
# Nodes log "internal error contained". The other texts are those of a bug in a gateway, and of its exit.
BUG_LINE = re.compile(r"^.*(internal error|failed unexpectedly|has stopped and will be restarted).*", re.MULTILINE)
PARTS = ("argosy_node_up", 'argosy_gateway_up{protocol="pg"}', 'argosy_gateway_up{protocol="etcd"}')


class RunFailed(BenchFailed):
    """A process reported a bug, or the cluster did not do what the run expected."""


def fetch(address: str, tls: ssl.SSLContext, path: str) -> str:
    """Return a page of a node's HTTP port. Raises OSError or HTTPException."""
    with closing(HTTPSConnection(address, timeout=SILENT_SECONDS_MAX, context=tls)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        text = response.read().decode()
    if response.status != 200:
        raise HTTPException(f"status {response.status}: {text}")
    return text


class Scraper(threading.Thread):
    """Scrapes one node until `stopped` is set, or until it has found a `problem`.

    After the node's first complete answer, every scrape must succeed. A scrape leaves out a process that is busy for
    three seconds, which depends on the machine. Only a lasting absence is therefore a problem.
    """

    def __init__(self, address: str, tls: ssl.SSLContext) -> None:
        super().__init__(daemon=True)
        self.stopped = threading.Event()
        self.problem = ""
        self.metrics = ""  # the last scrape that all processes of the node have answered
        self.complete_at = 0.0  # the start of that scrape
        self._address = address
        self._tls = tls
        self._deadline = time.monotonic() + START_SECONDS_MAX

    def run(self) -> None:
        while not self.problem and not self.stopped.wait(SCRAPE_PAUSE_SECONDS):
            self.problem = self.scrape()

    def scrape(self) -> str:
        """Return the problem that one scrape shows, or an empty string."""
        began_at = time.monotonic()
        is_overdue = began_at > self._deadline
        try:
            metrics = fetch(self._address, self._tls, "/metrics")
        except (OSError, HTTPException) as error:
            return f"a scrape failed: {error!r}" if self.complete_at or is_overdue else ""
        samples = dict(re.findall(r"^(argosy_.*) (\S+)$", metrics, re.MULTILINE))
        for name, value in samples.items():
            if name.startswith("argosy_internal_errors_total") and float(value):
                return f"{name} is {value}"
        if silent := [name for name in PARTS if not float(samples.get(name, 0))]:
            return f"{silent[0]} stays 0" if is_overdue else ""
        self.metrics = metrics
        self.complete_at = began_at
        self._deadline = time.monotonic() + SILENT_SECONDS_MAX
        return ""


class Monitor:
    """Watches each node from `watch` to `release`. A test releases a node before it stops or pauses it."""

    def __init__(self, checklist: Checklist) -> None:
        self.scrapers: dict[int, Scraper] = {}
        self._addresses = checklist.addresses
        self._tls = ssl.create_default_context(cafile=checklist.authority / "ca.crt")
        self._processes: dict[int, LoggedProcess] = {}
        self._log_offsets: dict[Path, int] = {}

    def watch(self, slot: int, process: LoggedProcess) -> None:
        assert slot not in self.scrapers
        self._processes[slot] = process
        self._log_offsets.setdefault(process.log, 0)
        self.scrapers[slot] = Scraper(self._addresses[slot].http, self._tls)
        self.scrapers[slot].start()

    def release(self, slot: int) -> None:
        self.check()
        self.scrapers.pop(slot).stopped.set()
        del self._processes[slot]

    def close(self) -> None:
        for scraper in self.scrapers.values():
            scraper.stopped.set()

    def has_scraped_all(self, since: float) -> bool:
        return all(scraper.complete_at > since for scraper in self.scrapers.values())

    def check(self) -> None:
        """Raise BenchFailed if a node has exited, has failed a scrape, or has logged or counted an internal error."""
        for process in self._processes.values():
            process.require_running()
        for log, offset in self._log_offsets.items():
            with log.open("rb") as file:
                file.seek(offset)
                added = file.read()
            if found := BUG_LINE.search(added.decode(errors="replace")):
                raise RunFailed(f"{log.stem} logged: {found[0]}")
            self._log_offsets[log] = offset + added.rfind(b"\n") + 1
        for slot, scraper in self.scrapers.items():
            if scraper.problem:
                raise RunFailed(f"node{slot}: {scraper.problem}")
