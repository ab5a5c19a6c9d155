"""Decimal contexts that do not depend on the program's own, or on `decimal.DefaultContext`.

Even parsing, comparing and printing a Decimal consult the current context. Coroutines therefore run in `OWN_CONTEXT`,
and SQL code outside a coroutine uses `call_in_own_context`.
"""

import decimal
from collections.abc import Callable
from typing import Final


def new_context(prec: int, rounding: str = decimal.ROUND_HALF_EVEN, exponent_max: int = 999_999) -> decimal.Context:
    """Return a context whose other settings are those with which Python starts."""
    traps = [decimal.InvalidOperation, decimal.DivisionByZero, decimal.Overflow]
    return decimal.Context(prec, rounding, -exponent_max, exponent_max, capitals=1, clamp=0, flags=[], traps=traps)


OWN_CONTEXT: Final = new_context(prec=28)  # All threads share it, because nothing reads its flags.


def call_in_own_context[*Arguments, T](function: Callable[[*Arguments], T], *arguments: *Arguments) -> T:
    """Call a function in `OWN_CONTEXT`, and then restore the program's context."""
    host_context = decimal.getcontext()
    try:
        decimal.setcontext(OWN_CONTEXT)
        return function(*arguments)
    finally:
        decimal.setcontext(host_context)
