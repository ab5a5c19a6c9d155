"""The decoded form of a Bind message. mypyc cannot compile it, so it has its own module."""

from argosy.node.base.codec import FastStruct


class Bind(FastStruct):
    """A Bind message. The formats are as sent: none for all text, one for all, or one for each."""

    portal: str
    statement: str
    parameter_formats: tuple[int, ...]
    values: list[bytes | None]
    result_formats: tuple[int, ...]
