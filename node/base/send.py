"""The instruction that sends a request. mypyc cannot compile it, so it is apart from those in `coroutine.py`."""

from collections.abc import Callable

from argosy.node.base.codec import Dispatchable, FastStruct


class Send(FastStruct):
    """An instruction to send a request once to a group on a node. The result is the reply, or None after `timeout`."""

    node: int
    group_id: int
    range_version: int
    message: Dispatchable
    timeout: float
    on_timing: Callable[..., None] | None = None  # If set, the request is traced, and this may get its `Timing`.
