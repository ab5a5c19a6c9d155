"""The interception of all requests that a coroutine sends, also from the coroutines that it starts."""

from collections.abc import Callable

from argosy.node.base.coroutine import Coro, Gather, Send, Spawn

Interceptor = Callable[[Send], Send]


def intercept[T](coroutine: Coro[T], interceptor: Interceptor) -> Coro[T]:
    """Run a coroutine, and send what `interceptor` returns in place of each of its requests."""
    value: object = None
    error: Exception | None = None
    try:
        while True:
            try:
                instruction = coroutine.send(value) if error is None else coroutine.throw(error)
            except StopIteration as end:
                result: T = end.value
                return result
            try:
                value, error = (yield intercept_instruction(instruction, interceptor)), None
            except Exception as raised:  # A part of a Gather has failed.
                error = raised
    finally:
        error = None  # The error's traceback refers to this frame.
        coroutine.close()


def intercept_instruction(instruction: object, interceptor: Interceptor) -> object:
    """Return an instruction that has the same effect, except that its requests pass through `interceptor`."""
    if isinstance(instruction, Send):
        return interceptor(instruction)
    if isinstance(instruction, Gather):
        parts = [
            interceptor(each) if isinstance(each, Send) else intercept(each, interceptor) for each in instruction.parts
        ]
        return Gather(tuple(parts))
    if isinstance(instruction, Spawn):
        return Spawn(intercept(instruction.coroutine, interceptor), instruction.is_awaited)
    return instruction
