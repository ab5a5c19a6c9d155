"""The program of a gateway process. It runs until SIGTERM, or until its node exits."""

import importlib
import os
import signal
import socket
import sys
from contextlib import suppress

import trio

from argosy.gateway.base.config import GatewayConfig
from argosy.gateway.base.context import open_gateway
from argosy.gateway.base.log import Log, node_log
from argosy.gateway.process.protocols import PROTOCOLS
from argosy.gateway.process.watchdog import HEARTBEAT_SECONDS
from argosy.node.base.child_process import exit_with_parent
from argosy.node.base.clock import Clock
from argosy.node.base.containment import contained_errors
from argosy.node.base.imports import resolve_lazy_imports
from argosy.node.drivers.gc_tuning import GcTuner, GrowthCollector


async def _serve(config: GatewayConfig, heartbeats: int, log: Log) -> None:
    servers = {name: importlib.import_module(PROTOCOLS[name].module) for name in config.listeners}
    resolve_lazy_imports()
    GcTuner(Clock()).install()  # Otherwise full collections would keep visiting all that was just imported.
    collector = GrowthCollector(Clock())
    with trio.open_signal_receiver(signal.SIGTERM) as signals, open_gateway(config, log) as gateway:
        async with trio.open_nursery() as nursery:
            for name, descriptor in config.listeners.items():
                nursery.start_soon(servers[name].serve, gateway, socket.socket(fileno=descriptor))
            log.info("the gateway is running", gateway_pid=os.getpid(), protocols=config.protocols)
            # Only Linux tells a process that its parent has died. A broken connection needs a new process too.
            while os.getppid() == config.node_pid and gateway.connection.stop_reason is None:
                with suppress(OSError):  # The node is paused or gone.
                    os.write(heartbeats, b"[%d]" % contained_errors.total())
                collector.poll()
                with trio.move_on_after(HEARTBEAT_SECONDS):
                    await anext(signals)
                    break
            nursery.cancel_scope.cancel()


def main(config: GatewayConfig, heartbeats: int) -> None:
    """Serve the protocols that have a listener.

    The event loop writes its number of internal errors to the descriptor `heartbeats`. That stays open, so that the
    node also notices a hung exit.
    """
    os.set_blocking(heartbeats, False)
    exit_with_parent(config.node_pid)
    with node_log(config.log_json, config.store) as log:
        trio.run(_serve, config, heartbeats, log)


if __name__ == "__main__":
    main(GatewayConfig.from_json(sys.argv[1]), int(sys.argv[2]))
