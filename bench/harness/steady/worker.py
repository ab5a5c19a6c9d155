"""A load process. The first line of its input is a `LoadSpec` as JSON, and each further line asks for a sample.

It answers every line with one JSON line. When the input ends, it lets the steps in flight finish, and exits.
"""

import json
import os
import sys
import threading
import time

from argosy.bench.harness.steady.sources import SOURCES, LoadSpec, Source
from argosy.node.base.clock import Clock
from argosy.node.drivers.gc_tuning import GcTuner

LATENCIES_MAX = 2_000  # Sorting and encoding more of them would disturb the load.


def _run(source: Source, errors: list[str]) -> None:
    try:
        source.run()
    except (Exception, SystemExit) as error:
        errors.append(str(error) or repr(error))


def main() -> None:
    """Run the load in a thread, and answer requests for samples."""
    GcTuner(Clock()).install()
    spec = LoadSpec(**json.loads(sys.stdin.readline()))
    source = SOURCES[spec.client](spec)
    errors: list[str] = []
    thread = threading.Thread(target=_run, args=(source, errors), daemon=True)
    thread.start()
    last_time, last_cpu, last_failed = time.perf_counter(), time.process_time(), 0
    print("{}", flush=True)
    for _ in sys.stdin:
        (latencies, failed), now, cpu = source.take(), time.perf_counter(), time.process_time()
        sample = {
            "count": len(latencies),
            "latencies": [round(each) for each in latencies[:: len(latencies) // LATENCIES_MAX + 1]],
            "cores": (cpu - last_cpu) / (now - last_time),
            "failed": failed - last_failed,
            "errors": errors,
        }
        last_time, last_cpu, last_failed = now, cpu, failed
        print(json.dumps(sample), flush=True)
    source.stopped = True
    if source.drains:
        thread.join()
    os._exit(0)


if __name__ == "__main__":
    main()
