"""The process that enforces a CPU share with SIGSTOP and SIGCONT. It imports only the standard library.

Its argument is the share of a core. Each line of its input is the id of a process to cap, and it exits when the input
ends. A process and its descendants earn CPU time at the rate of the share, and are stopped while they are in debt.

1. Only children of the limiter's parent, and their descendants, are signalled. Signals go through a pidfd, so a reused
   process id never receives one.
2. The kernel resumes every process when the limiter exits, even after SIGKILL (`_resume_on_exit`).
"""

import ctypes
import fcntl
import os
import selectors
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path

TICK_SECONDS = 0.002
SCAN_SECONDS = 0.25  # The interval between searches for new descendants.
# The interval between checks for a new child of a main thread. A child runs freely until it is found, and the whole
# tree then stays stopped until that time is repaid. After a snapshot export, the pause would outlast a node's leases.
FORK_CHECK_SECONDS = 0.01
# Unused time is saved up for at most this long, which is the default period of a cgroup's CPU quota.
BURST_SECONDS = 0.1
# Portable builds of Python lack these calls. Their numbers are the same on all 64-bit architectures but Alpha and MIPS.
PIDFD_SEND_SIGNAL = 424
PIDFD_OPEN = 434
_C_LIBRARY = ctypes.CDLL(None, use_errno=True)


def _system_call(number: int, *arguments: int) -> int:
    """Make a system call of Linux. Raises OSError."""
    if sys.platform != "linux":
        raise OSError("the limiter needs Linux")
    result: int = _C_LIBRARY.syscall(*map(ctypes.c_long, (number, *arguments)))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def _stat_fields(pid: int) -> list[str]:
    """Return the fields of /proc/PID/stat that follow the command name."""
    return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()


def _resume_on_exit(pid: int) -> tuple[int, int]:
    """Return a pipe that makes the kernel send SIGCONT to `pid` when it is closed.

    Closing one end of a pipe raises the I/O signal of the other (fcntl(2), F_SETSIG). Both ends are set up, because the
    order in which an exiting process closes them is not defined.
    """
    ends = os.pipe()
    for end in ends:
        fcntl.fcntl(end, fcntl.F_SETOWN, pid)
        fcntl.fcntl(end, fcntl.F_SETSIG, signal.SIGCONT)
        fcntl.fcntl(end, fcntl.F_SETFL, os.O_ASYNC)
    return ends


class Process:
    """A process that may be signalled. Raises OSError unless it is a child of `parent`."""

    def __init__(self, pid: int, parent: int) -> None:
        self.pid = pid
        self.cpu_seconds = 0.0
        self._clock = ~pid << 3 | 2  # The result of clock_getcpuclockid(3), which Python does not expose.
        self._descriptors = [_system_call(PIDFD_OPEN, pid, 0)]
        try:
            if int(_stat_fields(pid)[1]) != parent:
                raise ProcessLookupError(f"process {pid} is not a child of {parent}")
            self._descriptors += _resume_on_exit(pid)
            self._signal(0)  # The id still named this process in the steps above.
        except OSError:
            self.close()
            raise

    def sample(self) -> bool:
        """Update `cpu_seconds`. Returns False if the process is gone."""
        try:
            self.cpu_seconds = time.clock_gettime(self._clock)
        except OSError:
            return False
        return True

    def send(self, number: int) -> None:
        """Send a signal, unless the process is gone."""
        with suppress(ProcessLookupError):
            self._signal(number)

    def _signal(self, number: int) -> None:
        _system_call(PIDFD_SEND_SIGNAL, self._descriptors[0], number, 0, 0)

    def close(self) -> None:
        """Release the process, which resumes it."""
        for descriptor in self._descriptors:
            os.close(descriptor)


class ProcessTree:
    """A process and its descendants, which share one budget. `_credit` is the CPU time that they may still use."""

    def __init__(self, root: Process) -> None:
        self._root, self._members = root, {root.pid: root}
        self._stopped = False
        self._main_children = b""
        self._credit = 0.0
        # Two lower bounds of the time of former members. The second includes children that no scan saw.
        self._departed_seconds = self._reaped_seconds = 0.0
        self.scan()
        self._departed_seconds = self._reaped_seconds
        self._used = self._total_seconds()

    def scan(self) -> None:
        """Add the descendants that have started since the last scan."""
        parents = list(self._members)
        for parent in parents:
            with suppress(OSError):  # A process or thread can exit at any moment.
                for thread in os.listdir(f"/proc/{parent}/task"):
                    children = Path(f"/proc/{parent}/task/{thread}/children").read_text().split()
                    for pid in set(map(int, children)) - self._members.keys():
                        self._members[pid] = Process(pid, parent)
                        parents.append(pid)
                        if self._stopped:
                            self._members[pid].send(signal.SIGSTOP)
        with suppress(OSError):
            self._reaped_seconds = sum(map(int, _stat_fields(self._root.pid)[13:15])) / os.sysconf("SC_CLK_TCK")

    def scan_if_forked(self) -> None:
        """Scan if the children of the root's main thread have changed. The check is much cheaper than a scan."""
        with suppress(OSError), open(f"/proc/{self._root.pid}/task/{self._root.pid}/children", "rb", 0) as file:
            previous, self._main_children = self._main_children, file.read()
            if previous != self._main_children:
                self.scan()

    def tick(self, share: float, elapsed: float) -> None:
        """Account for the last `elapsed` seconds, and stop or resume the processes."""
        used = self._total_seconds()
        self._credit = min(share * BURST_SECONDS, self._credit + share * elapsed - (used - self._used))
        self._used = used
        if self._stopped != (self._credit < 0):
            self._stopped = not self._stopped
            for member in self._members.values():
                member.send(signal.SIGSTOP if self._stopped else signal.SIGCONT)

    def _total_seconds(self) -> float:
        live = 0.0
        for member in list(self._members.values()):
            if member.sample():
                live += member.cpu_seconds
            else:
                self._departed_seconds += member.cpu_seconds
                self._members.pop(member.pid).close()
        return live + max(self._departed_seconds, self._reaped_seconds)


def main() -> None:
    """Enforce the share until standard input ends."""
    share, parent = float(sys.argv[1]), os.getppid()
    trees: list[ProcessTree] = []
    selector = selectors.SelectSelector()  # The other selectors round a timeout up to whole milliseconds.
    selector.register(sys.stdin, selectors.EVENT_READ)
    last_tick = last_scan = last_check = time.monotonic()
    while True:
        if selector.select(TICK_SECONDS):
            if not (line := sys.stdin.readline()):
                return
            try:
                trees.append(ProcessTree(Process(int(line), parent)))
                print("capped", flush=True)
            except OSError:
                print("refused", flush=True)
        now = time.monotonic()
        for tree in trees:
            tree.tick(share, now - last_tick)
        last_tick = now
        if now - last_scan >= SCAN_SECONDS:
            last_scan = now
            for tree in trees:
                tree.scan()
        elif now - last_check >= FORK_CHECK_SECONDS:
            last_check = now
            for tree in trees:
                tree.scan_if_forked()


if __name__ == "__main__":
    main()
