"""Starting and stopping a node's child processes, and making them exit with their parent.

The children are the writer, the snapshot export and the first pass of the state store (node/storage/state/).
"""

import ctypes
import errno
import fcntl
import os
import signal
import sys
from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast
lazy import subprocess

from argosy.node.base import green
from argosy.node.base.imports import REPLACED_MESSAGE, is_package_replaced

# The directory that holds the `argosy` package. The path is not resolved, because `argosy/node` is a link in a clone.
PACKAGE_ROOT = Path(__file__).absolute().parents[3]
_PR_SET_PDEATHSIG = 1
_FIRST_PRIVATE_DESCRIPTOR = 3
_EXIT_TIMEOUT_SECONDS = 1.0
# The variables that configure `argosy start`. The nodes of `argosy dev` or of a benchmark must not inherit them, or
# they would join the cluster of the container in which they run.
START_VARIABLES = frozenset(
    f"ARGOSY_{name}"
    for name in (
        "ADVERTISE", "CORES", "DATA", "ETCD_ADVERTISE", "ETCD_LISTEN", "HTTP", "INSECURE", "JOIN", "LABEL", "LISTEN",
        "LOG_JSON", "MAX_HOLD_SECONDS", "MEMORY", "PG_LISTEN", "POSTGRES_DEFAULTS", "RETENTION_SECONDS", "TLS_DIR",
        "BACKUP_EVERY", "BACKUP_FULL_EVERY", "BACKUP_PASSPHRASE_FILE", "BACKUP_RETAIN", "BACKUP_TO", "MAX_DISK",
        "ALLOW_USER", "GATEWAY_ONLY",
    )
)  # fmt: skip
INTERPRETER_ADVICE = (
    "Argosy runs its helper processes with sys.executable, which must be a Python interpreter that can import argosy; "
    "if Python is embedded in another program, such as uWSGI or a frozen application, set sys.executable to such an "
    "interpreter before opening the database"
)


def start_child(module: str, arguments: Sequence[str], descriptors: Sequence[int]) -> subprocess.Popen[bytes]:
    """Start `python -m module` from this installation of Argosy, whatever the working directory contains.

    The child has its own process group, so that Ctrl-C in the terminal does not reach it while it starts. It inherits
    `descriptors`, which must come from `private_descriptor`. Its standard input and output are /dev/null, because a
    `sitecustomize` module or a wrapper script may use them. Raises `OSError`.
    """
    if is_package_replaced():
        raise OSError(errno.ESTALE, REPLACED_MESSAGE)
    if not sys.executable:
        raise OSError(errno.ENOENT, f"sys.executable is {sys.executable!r}. {INTERPRETER_ADVICE}")
    if getattr(sys, "frozen", False) and not Path(sys.executable).name.startswith("python"):
        # Running it would start the application again, which would start another child, and so on.
        raise OSError(errno.ENOEXEC, f"{sys.executable} is a frozen application. {INTERPRETER_ADVICE}")
    command = [sys.executable, "-m", module, *arguments]
    try:
        return _popen_class()(
            command, env=child_environment(), process_group=0, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
            pass_fds=descriptors,
        )  # fmt: skip
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.EACCES, errno.ENOEXEC):
            raise
        raise OSError(error.errno, f"{sys.executable} cannot be run: {error.strerror}. {INTERPRETER_ADVICE}") from error


def _popen_class() -> type[subprocess.Popen[bytes]]:
    """Return the standard library's class, from a private copy of its module if gevent may have patched that.

    gevent's class runs the fork handlers, which close the descriptors that the child is to inherit.
    """
    copy = green.private_copy(subprocess)
    if copy is subprocess:
        return subprocess.Popen
    vars(copy).update(TimeoutExpired=subprocess.TimeoutExpired, os=SimpleNamespace(**vars(os) | {"close": green.close}))
    return cast(type[subprocess.Popen[bytes]], copy.Popen)


def has_interpreter() -> bool:
    """Return whether `start_child` is very likely to work."""
    return Path(sys.executable or "").name.startswith("python") and os.access(sys.executable, os.X_OK)


def stop_child(child: subprocess.Popen[bytes]) -> None:
    """Give a child a moment to exit with its own status, then kill it together with any processes that it started."""
    try:
        child.wait(_EXIT_TIMEOUT_SECONDS)
    except subprocess.TimeoutExpired:
        os.killpg(child.pid, signal.SIGKILL)


def private_descriptor(descriptor: int) -> int:
    """Return a descriptor for the same file that is not 0, 1 or 2, and close the original if it was one of those.

    A process that has closed its standard streams gets their numbers for new files, and a child would mistake such a
    file for its own standard stream.
    """
    if descriptor >= _FIRST_PRIVATE_DESCRIPTOR:
        return descriptor
    try:
        return fcntl.fcntl(descriptor, fcntl.F_DUPFD_CLOEXEC, _FIRST_PRIVATE_DESCRIPTOR)
    finally:
        green.close(descriptor)


def private_pipe() -> tuple[int, int]:
    """Return the read end and the write end of a new pipe, both private descriptors."""
    read_fd, write_fd = os.pipe()
    return private_descriptor(read_fd), private_descriptor(write_fd)


def child_environment(root: Path = PACKAGE_ROOT) -> dict[str, str]:
    """Return an environment in which `python -m` imports Argosy from `root`, never from the working directory."""
    environment = without_start_variables()
    environment.pop("PYTHON_LAZY_IMPORTS", None)  # A child loads its code at its start, as its node does.
    if sys.flags.ignore_environment:
        environment = {name: value for name, value in environment.items() if not name.startswith("PYTHON")}
    path = [str(root), environment.get("PYTHONPATH", "")]
    if any(each.name.partition(".")[0] in sys.stdlib_module_names for each in root.glob("*")):
        # PYTHONPATH precedes the standard library, which a backport beside Argosy would then replace.
        library = Path(os.__file__).parent
        path = [str(library), str(library / "lib-dynload"), *path]
    return {**environment, "PYTHONPATH": os.pathsep.join(filter(None, path)), "PYTHONSAFEPATH": "1"}


def without_start_variables() -> dict[str, str]:
    """Return this process's environment without START_VARIABLES."""
    return {name: value for name, value in os.environ.items() if name not in START_VARIABLES}


def exit_with_parent(parent_pid: int) -> None:
    """Make this child process ignore Ctrl-C and, on Linux, exit when its parent does.

    Ctrl-C can reach every process of the terminal, and only the node should handle it. The kernel sends the
    parent-death signal when the *thread* that started the child ends, so the handler checks that the process is gone.
    """

    def exit_if_orphaned(*_: Any) -> None:
        if os.getppid() != parent_pid:
            os._exit(1)

    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGUSR1, exit_if_orphaned)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())  # The mask is inherited, and the parent may block signals.
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, int(signal.SIGUSR1), 0, 0, 0)
    exit_if_orphaned()
