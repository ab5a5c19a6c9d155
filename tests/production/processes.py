"""The start of a process that runs beside a test, such as a node or a client."""

import ctypes
import signal
import subprocess
import sys
from pathlib import Path

PR_SET_PDEATHSIG = 1

_libc = ctypes.CDLL(None)


def start_service(command: list[str], environment: dict[str, str], log: Path, folder: Path) -> subprocess.Popen:
    """Start a process in a session of its own, as a service manager does. Ctrl-C then reaches only the test."""
    with log.open("ab") as output:
        return subprocess.Popen(
            command,
            cwd=folder,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
            preexec_fn=_die_with_parent,
        )


def _die_with_parent() -> None:
    """Have the kernel kill this process when its parent ends, even if the parent had no chance to clean up."""
    if sys.platform == "linux":
        _libc.prctl(PR_SET_PDEATHSIG, int(signal.SIGKILL), 0, 0, 0)
