"""What the kernel says of processes: CPU time of a process and its children, from /proc (Linux).

And the end of processes. Owns nothing that runs. Read next: bench/harness/cluster.py.
"""

import os
import shutil
import signal
import socket
import subprocess
from collections.abc import Iterable
from pathlib import Path

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


def child_pids(pid: int) -> list[int]:
    """The ids of the living children of a process."""
    pids: list[int] = []
    for thread in Path(f"/proc/{pid}/task").glob("*/children"):
        pids += map(int, thread.read_text().split())
    return pids


def cpu_seconds(pid: int) -> float:
    """User and system time of a process, its living children, and those it has waited for."""
    stat = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    own = sum(map(int, stat[11:15])) / TICKS_PER_SECOND  # utime, stime, cutime, cstime
    return own + sum(cpu_seconds(child) for child in child_pids(pid))


def resident_bytes(pid: int) -> int:
    """Memory that a process holds."""
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE")


def anonymous_bytes(pid: int) -> int:
    """Memory that a process holds of its own: without pages of files, which the kernel may take back."""
    status = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in status if line.startswith("RssAnon")) * 1024


def kill_and_clean_up(processes: Iterable["subprocess.Popen[bytes]"], directory: Path) -> None:
    """End processes and take their folder away. Who presses Ctrl-C once more meanwhile does not cut that short."""
    before = [(each, signal.signal(each, signal.SIG_IGN)) for each in (signal.SIGINT, signal.SIGTERM)]
    try:
        for process in processes:
            process.kill()
            process.wait()
        shutil.rmtree(directory, ignore_errors=True)
    finally:
        for number, handler in before:
            signal.signal(number, handler)


def free_ports(count: int) -> list[int]:
    """Ports of the loopback that nobody listens on now."""
    sockets = [socket.socket() for _ in range(count)]
    try:
        for each in sockets:
            each.bind(("127.0.0.1", 0))
        return [each.getsockname()[1] for each in sockets]
    finally:
        for each in sockets:
            each.close()


def system_busy_seconds() -> float:
    """For how long all cores of the machine have been busy, with whatever it was."""
    user, nice, system, _, _, interrupts, soft = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + interrupts + soft) / TICKS_PER_SECOND
