"""The helpers that test_fork.py shares with other tests."""

import os
import signal
import traceback
import warnings

ALARM_SECONDS = 30  # A child process exits after this time at the latest.


def fork_child(action, status=1):
    """Fork a process that runs `action` and exits, with `status` if that returns. Returns its pid."""
    with warnings.catch_warnings():
        # Python warns of forking with threads, which is what these tests do on purpose.
        warnings.simplefilter("ignore", DeprecationWarning)
        child = os.fork()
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
