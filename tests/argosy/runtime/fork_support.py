"""The helpers that test_fork.py shares with other tests."""

import ctypes
import os
import signal
import sys
import time
import traceback
import warnings

import pytest

ALARM_SECONDS = 30  # A child process exits after this time at the latest.


def fork_from_c():
    """Fork without Python's handlers, as uWSGI does."""
    interval = sys.getswitchinterval()
    sys.setswitchinterval(ALARM_SECONDS)  # The child would wait forever for a thread that has asked for the GIL.
    time.sleep(2 * interval)
    child = ctypes.PyDLL(None).fork()
    sys.setswitchinterval(interval)
    return child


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
