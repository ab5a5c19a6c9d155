"""Turns off the collector of a node and its gateways. SIGUSR2 starts or stops a measurement of their garbage.

The answer is the file GARBAGE_FOLDER/<process id>.
"""

import gc
import os
import signal
import tracemalloc
from pathlib import Path

from tests.live.memory.garbage import start_measuring, stop_measuring


def toggle(*_):
    answer = stop_measuring() if tracemalloc.is_tracing() else start_measuring()
    Path(os.environ["GARBAGE_FOLDER"], str(os.getpid())).write_text(str(answer))


gc.disable()
gc.collect = lambda *_: 0
signal.signal(signal.SIGUSR2, toggle)
