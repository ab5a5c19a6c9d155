"""The supervision of child processes, such as a node's gateways. A thread watches each, outside any event loop."""

import os
import re
import socket
import subprocess
import threading
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from argosy.gateway.base.config import BackupSchedule, GatewayConfig
from argosy.gateway.base.log import Log
from argosy.gateway.base.workers import ABSENT
from argosy.gateway.process.protocols import PROTOCOLS
from argosy.gateway.process.watchdog import POLL_SECONDS, CpuUsage, Watchdog
from argosy.node.base.child_process import private_descriptor, start_child, stop_child
from argosy.node.base.clock import Clock

CHILD_MODULE: Final = "argosy.gateway.process.child"
BACKUP_MODULE: Final = "argosy.gateway.backups.child"
_RECEIVE_BYTES: Final = 4096


class Gateways:
    """The gateway processes of a node. The node's event loop reads their health while their threads update it."""

    def __init__(self, config: GatewayConfig, log: Log) -> None:
        by_process: dict[str, dict[str, int]] = {}
        for name, descriptor in sorted(config.listeners.items()):
            by_process.setdefault(PROTOCOLS[name].process, {})[name] = descriptor
        self._supervisors = [
            _GatewaySupervisor(replace(config, listeners=each, workers=config.workers if "pg" in each else None), log)
            for each in by_process.values()
        ]
        self._backups = None if config.backups is None else _BackupSupervisor(config, config.backups, log)
        self._supervisors += [] if self._backups is None else [self._backups]

    @contextmanager
    def running(self) -> Iterator[None]:
        """Keep the processes running during the block."""
        threads = [threading.Thread(target=each.run, name="argosy-gateway", daemon=True) for each in self._supervisors]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            for child in [each.stop() for each in self._supervisors]:
                if child is not None:
                    stop_child(child)
            for thread in threads:
                thread.join()

    def problems(self) -> tuple[str, ...]:
        """Return a sentence for each gateway that does not serve, or keeps stopping."""
        return tuple(filter(None, [each.problem() for each in self._supervisors]))

    def metrics(self) -> dict[str, float]:
        """Return the values for the node's metrics."""
        return {
            "gateway_restarts": sum(each.watchdog.exits for each in self._supervisors),
            "gateway_hangs": sum(each.watchdog.hangs for each in self._supervisors),
            "internal_errors": sum(each.internal_errors for each in self._supervisors),
            "gateways_failing": len(self.problems()),
        } | ({} if self._backups is None else self._backups.metrics)


class ProcessSupervisor(ABC):
    """The current process of one child, called `name` in the log. `_lock` ensures that none starts after `stop`."""

    def __init__(self, name: str, log: Log) -> None:
        self.watchdog = Watchdog()
        self._name, self._log, self._clock = name, log, Clock()
        self._lock, self._stopping = threading.Lock(), threading.Event()
        self._child: subprocess.Popen[bytes] | None = None

    @abstractmethod
    def _start(self, heartbeats: int) -> subprocess.Popen[bytes]:
        """Start a process that inherits the descriptor `heartbeats`. Raises OSError."""

    @abstractmethod
    def _on_exit(self, why: str) -> None:
        """Handle the end of a process, or a failure to start one. Another one follows unless `stop` is called."""

    def _on_heartbeat(self, data: bytes) -> None:
        self.watchdog.on_heartbeat()

    def run(self) -> None:
        """Start a new process whenever one exits or hangs, until `stop`."""
        pause = 0.0
        while not self._stopping.wait(pause):
            self.watchdog.on_start(self._clock.now())
            try:
                why = self._run_child()
            except OSError as error:
                why = str(error)
            self._on_exit(why)
            if not self._stopping.is_set():
                pause = self.watchdog.on_exit(self._clock.now(), why)
                self._log.error(f"the {self._name} has stopped and will be restarted", why=why, after_seconds=pause)

    def _run_child(self) -> str:
        """Run one process to its end, and return how it ended. Raises OSError if it cannot be started."""
        heartbeats, sender = socket.socketpair()
        with heartbeats:
            with socket.socket(fileno=private_descriptor(sender.detach())) as sender, self._lock:
                if self._stopping.is_set():
                    return ""
                child = self._child = self._start(sender.fileno())
            if is_hung := self._watch(child.pid, heartbeats):
                child.kill()
        status = child.wait()
        if is_hung:
            return "killed because it was hung"
        return f"exit status {status}" if status >= 0 else f"signal {-status}"

    def _watch(self, pid: int, heartbeats: socket.socket) -> bool:
        """Follow the heartbeats of a process. Returns True if it is hung, and False when it exits."""
        watchdog = self.watchdog
        heartbeats.settimeout(POLL_SECONDS)
        while True:
            was_silent = watchdog.is_silent
            try:
                if not (data := heartbeats.recv(_RECEIVE_BYTES)):
                    return False
                self._on_heartbeat(data)
            except TimeoutError:
                if watchdog.on_silence(self._clock.now(), cpu_usage(pid)):
                    return True
            if watchdog.is_silent and not was_silent:
                self._log.warning(f"the {self._name} does not respond", pid=pid)
            elif was_silent and not watchdog.is_silent:
                self._log.info(f"the {self._name} responds again", pid=pid)

    def stop(self) -> subprocess.Popen[bytes] | None:
        """Ask the process to exit, and start no other. Returns the process, if there is one."""
        with self._lock:
            self._stopping.set()
        if self._child is not None:
            self._child.terminate()
        return self._child


class _GatewaySupervisor(ProcessSupervisor):
    """The supervisor of one gateway."""

    module = CHILD_MODULE

    def __init__(self, config: GatewayConfig, log: Log) -> None:
        super().__init__("gateway", log.bind(protocols=config.protocols))
        self._config = config
        self.internal_errors = 0
        self._errors_of_ended_processes = 0

    def problem(self) -> str:
        """Return what is wrong with the gateway as a sentence, or an empty string."""
        problem = self.watchdog.problem(self._clock.now())
        options = " and ".join(PROTOCOLS[name].option for name in self._config.listeners) or "--backup-to"
        return problem and f"the gateway for {options} on node {self._config.node} {problem}"

    def _start(self, heartbeats: int) -> subprocess.Popen[bytes]:
        config = self._config
        descriptors = [*config.listeners.values(), heartbeats, *(config.workers.descriptors if config.workers else ())]
        return start_child(self.module, [config.to_json(), str(heartbeats)], [*descriptors, *config.data_descriptors])

    def _on_heartbeat(self, data: bytes) -> None:
        super()._on_heartbeat(data)
        for count in re.findall(rb"\[(\d+)\]", data)[-1:]:
            self.internal_errors = self._errors_of_ended_processes + int(count)

    def _on_exit(self, why: str) -> None:
        self._errors_of_ended_processes = self.internal_errors
        if self._config.workers is not None:
            self._config.workers.publish(ABSENT)


class _BackupSupervisor(_GatewaySupervisor):
    """The supervisor of the process that takes scheduled backups, whose heartbeats carry its metrics."""

    module = BACKUP_MODULE

    def __init__(self, config: GatewayConfig, schedule: BackupSchedule, log: Log) -> None:
        super().__init__(replace(config, listeners={}, workers=None), log)
        self.metrics = {
            "backup_interval_seconds": schedule.interval,
            "backup_timestamp_seconds": 0.0,
            "backup_failures": 0.0,
        }

    def _on_heartbeat(self, data: bytes) -> None:
        super()._on_heartbeat(data)
        for time, failures in re.findall(rb"<(\d+) (\d+)>", data)[-1:]:
            self.metrics.update(backup_timestamp_seconds=float(time), backup_failures=float(failures))


def cpu_usage(pid: int) -> CpuUsage | None:
    """Return the CPU usage of a process, or None on a system without Linux's /proc."""

    def fields(directory: Path) -> list[bytes]:
        """Return the fields of `stat` from the third on. The second is the program's name, which may contain spaces."""
        return (directory / "stat").read_bytes().rpartition(b")")[2].split()

    process, is_runnable = Path(f"/proc/{pid}"), False
    try:
        for thread in (process / "task").iterdir():
            with suppress(OSError):  # The thread has ended.
                is_runnable |= fields(thread)[0] == b"R"
        user_ticks, system_ticks = map(int, fields(process)[11:13])
    except OSError, ValueError, IndexError:
        return None
    return CpuUsage((user_ticks + system_ticks) / os.sysconf("SC_CLK_TCK"), is_runnable)
