"""The depth of JSON text. A decoder recurses until the C stack ends, and a process may have no limit on that."""

from itertools import accumulate

JSON_DEPTH_MAX = 1_000
TOO_DEEP = f"the value is nested too deeply (the limit is {JSON_DEPTH_MAX} levels)"
_STEPS = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")
_OTHERS = bytes(set(range(256)) - set(b'[{]}"'))


def is_too_deep(text: str, depth_max: int = JSON_DEPTH_MAX) -> bool:
    """Return whether the brackets outside strings nest more than `depth_max` deep. This takes linear time."""
    if len(text) <= depth_max or text.count("[") + text.count("{") <= depth_max:
        return False
    unescaped = text.encode("ascii", "replace").replace(b"\\\\", b"").replace(b'\\"', b"")
    parts = unescaped.translate(_STEPS, _OTHERS).replace(b'""', b"").split(b'"')
    return depth_max + 1 in accumulate(memoryview(b"".join(parts[::2])).cast("b"))


def shallow_json(text: str) -> str:
    """Return the text for a decoder. Raises `ValueError` if it is too deep."""
    if is_too_deep(text):
        raise ValueError(TOO_DEEP)
    return text
