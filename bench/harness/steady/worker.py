"""A load process. The first line of its input is a `LoadSpec` as JSON, and each further line is a command.

The commands are `start`, `stop` and `sample`. The process answers each with one line of JSON, which describes the load
since the previous one; only its `counts` are totals. On `stop` and at the end of the input, it first lets the steps in
flight finish.
"""

import json
import os
import resource
import sys
import threading
import time

from argosy.bench.harness.closed_loop import ClosedLoop
from argosy.bench.harness.steady.sources import SOURCES, LoadSpec
from argosy.node.base.clock import Clock
from argosy.node.drivers.gc_tuning import GcTuner

LATENCIES_MAX = 2_000  # Sorting and encoding more of them would disturb a running load.


def _run(source: ClosedLoop, errors: list[str]) -> None:
    try:
        source.run()
    except Exception as error:
        errors.append(str(error) or repr(error))


def main() -> None:
    """Run the load in a thread, and answer the commands."""
    GcTuner(Clock()).install()
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]  # Each client may connect to every node.
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    spec = LoadSpec(**json.loads(sys.stdin.readline()))
    source = SOURCES[spec.client](spec)
    errors: list[str] = []
    thread = threading.Thread()
    last_time, last_cpu, last_failed = time.perf_counter(), time.process_time(), 0
    for command in map(str.strip, sys.stdin):
        if command == "stop":
            source.stopped = True
            thread.join()
        latencies, failed, now, cpu = source.take(), source.failed, time.perf_counter(), time.process_time()
        stride = 1 if source.stopped else len(latencies) // LATENCIES_MAX + 1
        sample = {
            "count": len(latencies),
            "latencies": [round(each) for each in latencies[::stride]],
            "seconds": now - last_time,
            "cores": (cpu - last_cpu) / (now - last_time),
            "failed": failed - last_failed,
            "counts": dict(source.counts),
            "errors": errors,
        }
        last_time, last_cpu, last_failed = now, cpu, failed
        print(json.dumps(sample), flush=True)
        if command == "start":
            source.stopped, thread = False, threading.Thread(target=_run, args=(source, errors), daemon=True)
            thread.start()
    source.stopped = True
    if thread.is_alive():
        thread.join()
    os._exit(0)


if __name__ == "__main__":
    main()
