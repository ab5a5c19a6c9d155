"""A measure of cost that does not depend on the machine's speed: the number of Python lines executed."""

import gc
import sys
from collections.abc import Callable


def lines_of(act: Callable[[], object]) -> int:
    """Call `act`, and return the number of Python lines that it executes."""
    count = 0

    def line(frame: object, event: str, argument: object) -> object:
        nonlocal count
        count += event == "line"
        return line

    before, collects = sys.gettrace(), gc.isenabled()
    gc.disable()  # The finalizers of other tests' garbage would count too.
    sys.settrace(line)  # type: ignore[arg-type]
    try:
        act()
    finally:
        sys.settrace(before)
        if collects:
            gc.enable()
    return count
