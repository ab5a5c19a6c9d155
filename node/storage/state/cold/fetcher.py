"""Threads that wait for the disk in place of the event loop, and the test for whether they are needed.

A thread only reads given bytes of the file into the page cache. It holds no transaction and shares no state with the
reader, so a page that the writer has reused meanwhile is merely fetched in vain.
"""

import os
import queue
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from math import inf
from typing import Final, NamedTuple

from argosy.node.base.pinned_path import DataPath
from argosy.node.base.threads import new_thread
from argosy.node.protocol.events import PagesFetched
from argosy.node.storage.disk.lmdb_btree import Extent
from argosy.node.storage.disk.page_cache import REQUEST_BYTES_MAX, disable_read_ahead, request_pages

THREADS_MAX: Final = 16
JOB_EXTENTS: Final = 16  # Requests of one step share a job up to this size, because each job costs thread switches.
COLD_MISSES: Final = 16
COLD_SECONDS: Final = 5.0
# A probe looks whether a key's pages are in memory. This many take a few milliseconds, as one read of a slow disk does.
PROBES_PER_MISS: Final = 128
PROBES_SAVED_MAX: Final = 4 * COLD_MISSES * PROBES_PER_MISS


class MissRate:
    """The judge of whether reads miss the page cache so often that probing for their pages pays.

    That needs COLD_MISSES misses in the current or the previous period. Each of them pays for PROBES_PER_MISS probes,
    so a few misses cannot slow down a great many reads of cached pages.
    """

    def __init__(self, misses: int) -> None:
        self._earlier_misses = misses
        self._period_end = self._cold_until = -inf
        self._paid_probes = 0

    def is_high(self, misses: int, now: float, probes: int = 0) -> bool:
        """Judge the rate, given the total numbers of misses and of probes so far."""
        new_misses = misses - self._earlier_misses
        is_exceeded = new_misses >= COLD_MISSES
        if is_exceeded:
            self._cold_until = now + 2 * COLD_SECONDS
            saved = max(0, self._paid_probes - probes) + new_misses * PROBES_PER_MISS
            self._paid_probes = probes + min(saved, PROBES_SAVED_MAX)
        if is_exceeded or now >= self._period_end:
            self._earlier_misses = misses
            self._period_end = now + COLD_SECONDS
        return now < self._cold_until and probes < self._paid_probes


class _Job(NamedTuple):
    fetch_id: int
    extents: list[Extent]


class PageFetcher:
    """Fetches extents of a file, and passes `PagesFetched` to `notify`. Threads start as they are needed."""

    def __init__(self, file: DataPath, notify: Callable[[object], None]) -> None:
        self._file = file
        self._notify: Callable[[object], None] | None = notify
        self._lock = threading.Lock()  # It guards `_notify` and `_finished`.
        self._jobs: queue.SimpleQueue[_Job | None] = queue.SimpleQueue()
        self._open_job = _Job(1, [])
        self._threads = self._finished = 0

    def add(self, extents: list[Extent]) -> int:
        """Add extents to a job that starts with the next `submit` at the latest, and return its id."""
        if len(extents) >= JOB_EXTENTS:
            self.submit()  # Lookups should not wait for a scan.
        job = self._open_job
        job.extents.extend(extents)
        if len(job.extents) >= JOB_EXTENTS:
            self.submit()
        return job.fetch_id

    def submit(self) -> None:
        """Start fetching all that was added."""
        job = self._open_job
        if not job.extents:
            return
        self._open_job = _Job(job.fetch_id + 1, [])
        if self._threads < min(THREADS_MAX, job.fetch_id - self._finished):
            self._start_thread()
        if self._threads:
            self._jobs.put(job)
        else:
            self._report(job)  # The event loop has to wait for these pages itself.

    def _start_thread(self) -> None:
        """Start a thread if resources allow. It has its own descriptor, so `close` need not wait for the disk."""
        with suppress(OSError):
            fd = os.open(self._file, os.O_RDONLY | os.O_CLOEXEC)
            try:
                disable_read_ahead(fd)
                new_thread("argosy-fetch", partial(self._run, fd)).start()
                self._threads += 1
            except OSError, RuntimeError:
                os.close(fd)

    def _run(self, fd: int) -> None:
        while (job := self._jobs.get()) is not None and self._notify is not None:
            with suppress(OSError):  # The read that needs the page reports a failing disk.
                if len(job.extents) > 1 or job.extents[0].size > REQUEST_BYTES_MAX:
                    request_pages(fd, job.extents)
                for start, size in job.extents:
                    for offset in range(start, start + size, REQUEST_BYTES_MAX):
                        os.pread(fd, min(start + size - offset, REQUEST_BYTES_MAX), offset)
            self._report(job)
        os.close(fd)

    def _report(self, job: _Job) -> None:
        with self._lock:
            self._finished += 1
            if self._notify is not None:
                self._notify(PagesFetched(job.fetch_id))

    def close(self) -> None:
        """Let the threads end. Nothing is reported from now on."""
        with self._lock:
            self._notify = None
        for _ in range(self._threads):
            self._jobs.put(None)
