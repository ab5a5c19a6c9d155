"""Makes a process of any release write its stacks to STACKS_FOLDER on SIGURG, which other programs ignore."""

import faulthandler
import gc
import os
import signal
import sys
import traceback
from types import CoroutineType, GeneratorType


def write_stacks(_number, _frame):
    """A request that waits is on no thread's stack, so this includes generators, coroutines and greenlets."""
    frames = list(sys._current_frames().values())
    for each in gc.get_objects():
        if type(each) is GeneratorType:
            frames.append(each.gi_frame)
        elif type(each) is CoroutineType:
            frames.append(each.cr_frame)
        elif "greenlet" in sys.modules and issubclass(type(each), sys.modules["greenlet"].greenlet):
            frames.append(each.gr_frame)
    stacks = ["".join(traceback.format_stack(frame)) for frame in frames if frame is not None]
    path = os.path.join(os.environ["STACKS_FOLDER"], str(os.getpid()))
    with open(path, "w") as file:
        print(f"{sys.orig_argv}, a child of {os.getppid()}", *stacks, sep="\n", file=file)
    os.rename(path, f"{path}.txt")


signal.signal(signal.SIGURG, write_stacks)
faulthandler.register(signal.SIGURG, chain=True)  # This writes to the log, even if the process is stuck in C code.
