"""A measure of cost that does not depend on the machine's speed: the number of Python lines executed."""

import sys
from collections.abc import Callable


def lines_of(act: Callable[[], object]) -> int:
    """Call `act`, and return the number of Python lines that it executes."""
    count = 0

    def line(frame: object, event: str, argument: object) -> object:
        nonlocal count
        count += event == "line"
        return line

    before = sys.gettrace()
    sys.settrace(line)  # type: ignore[arg-type]
    try:
        act()
    finally:
        sys.settrace(before)
    return count
