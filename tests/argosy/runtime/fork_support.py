"""The helpers that test_fork.py shares with other tests."""

import os
import signal
import traceback
import warnings
from unittest import mock

import pytest

ALARM_SECONDS = 30  # A child process exits after this time at the latest.


def fork_from_c():
    """Fork as C code does, so that the child releases nothing.

    Python's own handlers do run, because a child can hang without them if another thread was waiting for the GIL.
    """
    with mock.patch.multiple("argosy.node.base.fork", _disown_all=lambda: None, _release_inherited=lambda: None):
        return os.fork()


with_each_fork = pytest.mark.parametrize("fork", [os.fork, fork_from_c])


def fork_child(action, status=1, fork=os.fork):
    """Fork a process that runs `action` and exits, with `status` if that returns. Returns its pid."""
    with warnings.catch_warnings():
        # Python warns of forking with threads, which is what these tests do on purpose.
        warnings.simplefilter("ignore", DeprecationWarning)
        child = fork()
    if child == 0:
        signal.alarm(ALARM_SECONDS)
        try:
            action()
            os._exit(status)
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(1)
    return child


def exit_code(child):
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
