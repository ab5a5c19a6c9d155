"""The program that takes a node's scheduled backups. It runs until SIGTERM, or until its node exits."""

import os
import signal
import sys
import threading
import time
from contextlib import suppress
from functools import partial
from typing import Final

from argosy.gateway.backups.scheduler import Scheduler
from argosy.gateway.base.config import GatewayConfig
from argosy.gateway.base.context import NodeConnection
from argosy.gateway.base.log import node_log
from argosy.node.base.child_process import exit_with_parent
from argosy.node.base.clock import Clock, wall_time
from argosy.node.base.errors import AddressError
from argosy.node.drivers.gc_tuning import GrowthCollector
from argosy.runtime.remote import connect_blocking
from argosy.txn.protocol.errors import OPERATION_ERRORS

REPORT_SECONDS: Final = 0.5


def _report(scheduler: Scheduler, node_pid: int, heartbeats: int) -> None:
    """Send the scheduler's figures to the node, in reports that also serve as heartbeats."""
    while os.getppid() == node_pid:
        with suppress(OSError):  # The node is paused or gone.
            os.write(heartbeats, b"<%d %d>" % (scheduler.last_time, scheduler.failures))
        time.sleep(REPORT_SECONDS)
    os.kill(os.getpid(), signal.SIGTERM)


def main(config: GatewayConfig, heartbeats: int) -> None:
    """Follow the schedule. SIGTERM interrupts a running backup as Ctrl-C would."""
    assert config.backups is not None, "the node starts this process only with a schedule"
    os.set_blocking(heartbeats, False)
    exit_with_parent(config.node_pid)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with node_log(config.log_json, config.store) as log, suppress(KeyboardInterrupt):
        scheduler = Scheduler(config.backups, log, wall_time)
        threading.Thread(target=_report, args=(scheduler, config.node_pid, heartbeats), daemon=True).start()
        collector = GrowthCollector(Clock())
        while True:
            pause = REPORT_SECONDS
            # A paused or starved node does not answer at all. The age of the last backup shows a lasting failure.
            with suppress(AddressError, *OPERATION_ERRORS), connect_blocking(partial(NodeConnection, config)) as db:
                pause = scheduler.step(db)
            collector.poll()
            time.sleep(pause)


if __name__ == "__main__":
    main(GatewayConfig.from_json(sys.argv[1]), int(sys.argv[2]))
