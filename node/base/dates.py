"""The real classes `date` and `datetime`, also while a program's tests freeze the time.

Values are encoded by their exact class. freezegun replaces both classes with subclasses in every module whose `dir`
lists them. A module that creates or classifies such values therefore imports the classes from here, and sets
`__dir__ = hide_date_classes(globals())`.
"""

from collections.abc import Callable, Mapping
from datetime import date, datetime
from typing import TYPE_CHECKING

__all__ = ["date", "datetime", "hide_date_classes"]

if not TYPE_CHECKING:  # The time may be frozen during this import.
    _classes = {each.__name__: each for each in datetime.__mro__}
    date = _classes["date"]
    datetime = _classes["datetime"]


def hide_date_classes(namespace: Mapping[str, object]) -> Callable[[], list[str]]:
    """Return a `__dir__` for a module (PEP 562) that leaves out the two classes."""
    return lambda: [name for name in list(namespace) if name not in ("date", "datetime")]


__dir__ = hide_date_classes(globals())
