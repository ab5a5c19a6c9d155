"""The client of the load, scan and repair benchmarks, which runs as a script under the measured release.

It imports nothing of Argosy but the public API and the command line, which every release has.
"""

import io
import json
import runpy
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import redirect_stdout, suppress
from random import Random
from typing import Any

import argosy

POLL_SECONDS = 0.1
WAIT_SECONDS_MAX = 900.0
SETTLED_SECONDS = 5.0  # Longer than a range's cooldown after a split.
DEAD_SECONDS = "4"
KEY_BYTES = 16
CHECKED_ROWS = 200
FILLER_BYTES = 4 << 20  # More than a snapshot chunk, so that the rows of a chunk do not compress.


def admin(address: str, *arguments: str) -> Any:
    """Run a command of the command line in this process, and return its JSON output, or None if there is none."""
    sys.argv, printed = ["argosy", *arguments, "--connect", address, "--json"], io.StringIO()
    with redirect_stdout(printed), suppress(SystemExit):
        runpy.run_module("argosy.cli", run_name="__main__")
    return json.loads(printed.getvalue() or "null")


def wait_until(description: str, condition: Callable[[], object], lasting: float = 0.0) -> None:
    """Poll until `condition` has held for `lasting` seconds."""
    started = since = time.monotonic()
    while True:
        if not condition():
            since = time.monotonic() + POLL_SECONDS
        elif not lasting or time.monotonic() - since >= lasting:
            return
        if time.monotonic() - started > WAIT_SECONDS_MAX:
            sys.exit(f"timed out waiting for {description}")
        time.sleep(POLL_SECONDS)


def wait_healthy(address: str, nodes: int, settle: bool = False) -> None:
    """Wait until all nodes have joined and every range is replicated. With `settle`, also until splits have ended."""

    def is_healthy() -> bool:
        status = admin(address, "status")
        if not status or status["nodes"] < nodes or status["moving"] or status["splitting"]:
            return False
        return nodes < 3 or bool(status["healthy"] and status["failures"])

    wait_until(f"{nodes} healthy nodes", is_healthy, SETTLED_SECONDS if settle else 0.0)


def make_rows(rows: int, value_bytes: int, order: str) -> Iterator[tuple[bytes, bytes]]:
    """Yield distinct rows. The same arguments give the same rows."""
    rng = Random(1)
    filler = rng.randbytes(FILLER_BYTES + value_bytes)
    for number in range(rows):
        key = b"%016x" % (rng.getrandbits(4 * KEY_BYTES) if order == "random" else number)
        offset = number * value_bytes % FILLER_BYTES
        yield key, (key + filler[offset : offset + value_bytes])[:value_bytes]


def load(address: str, rows: int, value_bytes: int, order: str) -> dict[str, float]:
    """Load the rows, and read some of them back. Returns the wall time and the client's CPU time of the load."""
    with argosy.connect(address) as db:
        started, cpu_started = time.monotonic(), time.process_time()
        count = db.batch(make_rows(rows, value_bytes, order))
        result = {"seconds": time.monotonic() - started, "cpu_seconds": time.process_time() - cpu_started}
        step = max(1, rows // CHECKED_ROWS)
        sample = [row for number, row in enumerate(make_rows(rows, value_bytes, order)) if number % step == 0]
        if count != rows or any(db.get(key) != value for key, value in sample):
            sys.exit("the loaded rows differ from those that were read back")
    return result


def split(address: str, rows: int, ranges: int) -> None:
    """Create ranges that divide the sorted rows evenly, and that neither split nor merge."""
    fixed = ("--split-bytes", "0", "--split-load", "0", "--merge-bytes", "0")
    wait_until("the new settings", lambda: admin(address, "rules", *fixed))
    keys = sorted({f"{number * rows // ranges:016x}" for number in range(1, ranges)})

    def has_all_ranges() -> bool:
        for key in keys:
            admin(address, "split", key)  # A range refuses for a while after it has been split.
        return len(admin(address, "ranges") or ()) > len(keys)

    wait_until(f"{ranges} ranges", has_all_ranges)


def scan(address: str, rows: int, reverse: bool) -> dict[str, float]:
    """Scan all rows, and check their number and order. Returns the wall time and the client's CPU time."""
    with argosy.connect(address) as db:
        started, cpu_started = time.monotonic(), time.process_time()
        count, previous = 0, b"\xff" if reverse else b""
        for key, _ in db.scan(reverse=reverse):
            count, previous = count + ((key < previous) is reverse), key
        result = {"seconds": time.monotonic() - started, "cpu_seconds": time.process_time() - cpu_started}
    if count != rows:
        sys.exit(f"the scan returned {count} of {rows} rows in order")
    return result


def wait_dead(address: str) -> None:
    """Wait until the cluster counts the killed node as dead."""
    wait_until("the new setting", lambda: admin(address, "rules", "--dead-seconds", DEAD_SECONDS))
    wait_until("a dead node", lambda: any(node["dead"] for node in admin(address, "nodes") or ()))


def repair(address: str, new_node: int) -> dict[str, float]:
    """Measure the time from when the new node has joined until it votes in every range, with a put and get per poll."""
    latencies: list[float] = []

    def is_repaired() -> bool:
        before = time.monotonic()
        db.put(b"probe", b"")
        db.get(b"probe")
        latencies.append(time.monotonic() - before)
        ranges = admin(address, "ranges")
        return bool(ranges) and all(
            any(replica["node"] == new_node and replica["voter"] for replica in each["replicas"]) for each in ranges
        )

    with argosy.connect(address) as db:
        wait_until("the new node", lambda: any(each["node"] == new_node for each in admin(address, "nodes") or ()))
        started = time.monotonic()
        wait_until("the repair", is_repaired)
        seconds = time.monotonic() - started
    return {"seconds": seconds, "slowest_seconds": max(latencies), "ranges": len(admin(address, "ranges"))}


if __name__ == "__main__":
    steps: dict[str, Callable[..., object]] = {
        each.__name__: each for each in (wait_healthy, load, split, scan, wait_dead, repair)
    }
    parameters = json.loads(sys.argv[1])
    print(json.dumps(steps[parameters.pop("step")](**parameters)))
