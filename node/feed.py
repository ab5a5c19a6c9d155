"""What stands between the state and its writer process: frames kept until acknowledged, never blocking.

Owns the child process, its pipes, and sending again after its death. Does not own what a frame means
(node/writer.py) or what an acknowledgement allows (node/state.py). Read next: node/state.py.
"""

import fcntl
import os
import select
import sys
from collections import deque
from pathlib import Path
from typing import Any

from mypy_extensions import mypyc_attr

from node.children import INTERPRETER_ADVICE, private_descriptor, private_pipe, start_child, stop_child
from node.clock import Clock
from node.environment import STATE_MAP_DIVISOR, map_size
from node.errors import DiskError
from node.suspicion import suspect
from node.writer import Answer, Order, Splitter, frame

PIPE_BYTES = 1 << 20  # asked of the system, which may give less
READ_BYTES = 1 << 16
BUFFERS_PER_WRITE = 64
START_SECONDS = 20.0  # until a new writer reports that it runs; opening the environment is not counted
DEATHS_MAX = 3  # of the writer, while frames are kept and none is acknowledged, nor refused for want of room


@mypyc_attr(allow_interpreted_subclasses=True)
class Feed:
    """The pipe to one writer at a time.

    1. A frame is kept until a commit with its sequence, or a later one, is acknowledged.
    2. A new writer first says which sequence its environment holds; what is kept above that is sent again, so each
       frame is committed exactly once, in order.
    3. `lock` is held by us and by each writer that we start: who gets it knows that no writer is left.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        lock = os.open(path / "writer.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        self._lock = os.fdopen(private_descriptor(lock), "rb", buffering=0)
        # Waits only for a writer whose node was killed; it ends when its pipe does, after one commit at most.
        fcntl.flock(self._lock, fcntl.LOCK_EX)
        self._kept: deque[tuple[int, bytes]] = deque()
        self._outgoing: deque[bytes | memoryview] = deque()
        self._greeted = False
        self._deaths = 0
        self.kept_bytes = 0
        self._clock = Clock()
        self._ever_started = False
        # The node must map as much as the writer does, or it could not read what the writer appends.
        self.map_bytes = map_size(path, STATE_MAP_DIVISOR)
        try:
            self._start()
        except BaseException:
            self._lock.close()
            raise

    def _start(self) -> None:
        self._greeted = False
        self._outgoing.clear()
        self._splitter = Splitter()
        self._started = False
        self._start_deadline = self._clock.now() + START_SECONDS
        orders, self._to = private_pipe()
        self._from, answers = private_pipe()
        self._orders, self._answers = os.fdopen(self._to, "wb", buffering=0), os.fdopen(self._from, "rb", buffering=0)
        try:
            arguments = [str(each) for each in (self._path, os.getpid(), self.map_bytes, orders, answers)]
            self._child = start_child("node.writer", arguments, (self._lock.fileno(), orders, answers))
        except BaseException:
            self._orders.close()
            self._answers.close()
            raise
        finally:
            os.close(orders)
            os.close(answers)
        self._blocking = True
        self._set_blocking(False)
        if hasattr(fcntl, "F_SETPIPE_SZ"):
            try:
                fcntl.fcntl(self._to, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
            except OSError:
                pass  # the limit of this user's pipes is reached: the usual size does, only slower

    @property
    def process(self) -> int:
        """The writer's process id."""
        return self._child.pid

    def filenos(self) -> tuple[int, int]:
        """What to watch: readable, and writable while `wants_write`. They change when a writer is started again."""
        return self._from, self._to

    def wants_write(self) -> bool:
        """Whether bytes wait for room in the pipe."""
        return bool(self._outgoing)

    def push(self, sequence: int, sent: bytes) -> None:
        """Queue a frame; `pump` writes it."""
        self._kept.append((sequence, sent))
        self.kept_bytes += len(sent)
        if self._greeted:
            self._outgoing.append(sent)

    def remind(self) -> None:
        """Have the writer try again what it had no room for."""
        if self._greeted:
            self._outgoing.append(frame((Order.AGAIN,)))

    def pump(self, wait: bool = False) -> list[tuple[Any, ...]]:
        """Write and read what goes without blocking; with `wait`, write all and wait until the writer says something.

        Returns its answers; starts a dead writer again. Raises `DiskError` when writers die again and again.
        """
        answers: list[tuple[Any, ...]] = []
        if not self._started:
            self._await_start(wait)
        self._set_blocking(wait)
        alive = self._write()
        while alive:
            try:
                received = os.read(self._from, READ_BYTES)
            except BlockingIOError:
                break
            alive = received != b""
            for answer in self._splitter.take(received):
                if answer[0] == Answer.STARTED:
                    self._started = self._ever_started = True
                else:
                    self._on_answer(answer)
                    answers.append(answer)
            if answers:
                self._set_blocking(False)
        if not alive and not (answers and answers[-1][0] == Answer.FAILED):
            self._restart()
        if self._outgoing:
            self._write()
        return answers

    def _await_start(self, wait: bool) -> None:
        """Raise `DiskError` if a new writer is still silent at its deadline. With `wait`, block until that is known."""
        left = self._start_deadline - self._clock.now()
        if left > 0 and not wait:
            return
        poll = select.poll()
        poll.register(self._from, select.POLLIN)
        if not poll.poll(1000 * max(left, 0.0)):
            raise DiskError(self._not_started(f"did not respond within {START_SECONDS:g} s"))

    def _not_started(self, outcome: str) -> str:
        command = f"{sys.executable} -m node.writer"
        return f"the writer process of {self._path} did not start: `{command}` {outcome}. {INTERPRETER_ADVICE}"

    def _set_blocking(self, blocking: bool) -> None:
        if blocking != self._blocking:
            self._blocking = blocking
            os.set_blocking(self._to, blocking)
            os.set_blocking(self._from, blocking)

    def _on_answer(self, answer: tuple[Any, ...]) -> None:
        if answer[0] == Answer.HELLO:
            self._acknowledge(answer[1])
            if not self._kept:
                self._deaths = 0  # nothing that was sent killed the last one
            self._outgoing = deque(sent for _, sent in self._kept)
            self._greeted = True
        elif answer[0] == Answer.COMMITTED:
            self._deaths = 0
            self._acknowledge(answer[1])
        elif answer[0] == Answer.FULL:
            self._deaths = 0  # what was sent did not kill it, and for long there may be no commit to say so

    def _acknowledge(self, sequence: int) -> None:
        kept = self._kept
        while kept and kept[0][0] <= sequence:
            self.kept_bytes -= len(kept.popleft()[1])

    def _write(self) -> bool:
        """False if the writer is gone."""
        outgoing = self._outgoing
        while outgoing:
            buffers = [outgoing[place] for place in range(min(len(outgoing), BUFFERS_PER_WRITE))]
            try:
                written = os.writev(self._to, buffers)
            except BlockingIOError:
                return True
            except BrokenPipeError:
                return False
            while written:
                first = outgoing.popleft()
                if written < len(first):
                    outgoing.appendleft(memoryview(first)[written:])
                    break
                written -= len(first)
        return True

    def _restart(self) -> None:
        self._end()
        if not self._ever_started:
            raise DiskError(self._not_started(f"ended with status {self._child.returncode}"))
        self._deaths += 1
        if self._deaths > DEATHS_MAX:
            suspect(self._path)  # A damaged page can crash LMDB.
            raise DiskError(
                f"the writer process of {self._path} died {self._deaths} times in a row, the last time with status "
                f"{self._child.returncode}: see its messages on the node's standard error"
            )
        self._start()

    def _end(self) -> None:
        self._orders.close()
        if not self._started:
            stop_child(self._child)  # It has received no orders, and it may never notice the end of the pipe.
        self._child.wait()
        self._answers.close()

    def close(self) -> None:
        """End the writer and wait for it; what it has not acknowledged is not sent again."""
        self._end()
        self._lock.close()

    def close_in_child(self) -> None:
        """In a forked child: let go of the descriptors, so that the writer's pipe ends when the node does."""
        for each in (self._orders, self._answers, self._lock):
            each.close()
