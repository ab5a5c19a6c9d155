"""A child command that runs only while a lock or a leadership is held."""

import os
import signal
import subprocess
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from types import FrameType

import click

from argosy.node.base.errors import ArgosyError
from argosy.node.base.terminal import escape_control_chars

FORWARDED_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2)
KEYBOARD_SIGNALS = (signal.SIGINT, signal.SIGQUIT)
POLL_SECONDS = 0.02
SIGNAL_EXIT_BASE = 128


class CommandNotExecutable(click.ClickException):
    """A command that exists and cannot be started. The exit status is a shell's."""

    exit_code = 126


class CommandNotFound(click.ClickException):
    """A command that does not exist. The exit status is a shell's."""

    exit_code = 127


class SupervisedCommand:
    """One run of a command.

    The command gets a process group of its own, so that a signal also reaches the programs that it started. The
    exception is a command in the foreground of a terminal, which could not read from the terminal in another group.
    """

    def __init__(self, arguments: Sequence[str], grace_seconds: float) -> None:
        """Prepare the run. Do this before opening a database, whose files the command must not inherit."""
        self._arguments = arguments
        self._descriptors = _inherited_descriptors()
        self._grace_seconds = grace_seconds
        self._own_group = not _in_terminal_foreground()
        self._process: subprocess.Popen[bytes] | None = None
        self._early_signals: list[int] = []
        self._finished = threading.Event()
        self._stopped = False

    def run(self, variables: Mapping[str, str], wait_lost: Callable[[float], bool]) -> int | None:
        """Run the command, and return its exit status as a shell would. Returns None if `wait_lost` stopped it."""
        with handling_signals(FORWARDED_SIGNALS, self._forward):
            process = self._process = self._start({**os.environ, **variables})
            for signum in self._early_signals:
                self._signal(signum)
            monitor = threading.Thread(target=self._stop_when_lost, args=(wait_lost,), name="argosy lock monitor")
            monitor.start()
            try:
                status = process.wait()
            finally:
                self._finished.set()
                monitor.join()
        if self._stopped:
            return None
        return status if status >= 0 else SIGNAL_EXIT_BASE - status

    def _start(self, environment: Mapping[str, str]) -> subprocess.Popen[bytes]:
        try:
            return subprocess.Popen(
                self._arguments,
                env=environment,
                process_group=0 if self._own_group else None,
                pass_fds=self._descriptors,
            )
        except OSError as error:
            failure = CommandNotFound if isinstance(error, FileNotFoundError) else CommandNotExecutable
            raise failure(f"cannot run {escape_control_chars(self._arguments[0])}: {error.strerror}") from error

    def _forward(self, signum: int, _frame: FrameType | None) -> None:
        if self._process is None:
            self._early_signals.append(signum)
        elif self._own_group or signum not in KEYBOARD_SIGNALS:  # The terminal has sent those to the command too.
            self._signal(signum)

    def _signal(self, signum: int) -> bool:
        """Send a signal to the command and its process group. Returns False if none of them is left."""
        assert self._process is not None, "the command has not been started"
        if not self._own_group:
            self._process.send_signal(signum)
            return self._process.returncode is None
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(self._process.pid, signum)
            return True
        return False

    def _stop_when_lost(self, wait_lost: Callable[[float], bool]) -> None:
        with suppress(ArgosyError):  # Without its database, the lock is as good as lost.
            while not wait_lost(POLL_SECONDS):
                if self._finished.is_set():
                    return
        if self._finished.is_set():
            return
        self._stopped = True
        self._signal(signal.SIGTERM)
        pause = threading.Event()
        for _ in range(int(self._grace_seconds / POLL_SECONDS)):
            pause.wait(POLL_SECONDS)
            if not self._signal(0):
                return
        self._signal(signal.SIGKILL)


@contextmanager
def handling_signals(signums: Sequence[int], handler: Callable[[int, FrameType | None], None]) -> Iterator[None]:
    """Handle signals for the duration of the block. Those that are ignored, as under nohup, stay ignored."""
    previous = {each: signal.signal(each, handler) for each in signums if signal.getsignal(each) != signal.SIG_IGN}
    try:
        yield
    finally:
        for signum, old in previous.items():
            signal.signal(signum, old)


def _inherited_descriptors() -> list[int]:
    """Return the descriptors that this process got from its parent, as for a shell's `<(...)`."""
    descriptors = []
    with suppress(OSError):
        for number in map(int, os.listdir("/dev/fd")):
            with suppress(OSError):  # The descriptor of the listing itself is closed again.
                if os.get_inheritable(number):
                    descriptors.append(number)
    return descriptors


def _in_terminal_foreground() -> bool:
    try:
        terminal = os.open("/dev/tty", os.O_RDONLY | os.O_NOCTTY | os.O_NONBLOCK)
    except OSError:
        return False
    try:
        return os.tcgetpgrp(terminal) == os.getpgrp()
    except OSError:
        return False
    finally:
        os.close(terminal)
