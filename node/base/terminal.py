"""Text that a terminal prints and does not obey: what comes from data may hold control sequences.

Owns nothing else. Every floor that shows text to a person uses it. Read next: node/base/errors.py.
"""

from collections.abc import Iterable


def escape_control_chars(text: str) -> str:
    """The text with everything that a terminal might obey written out as an escape."""
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)


def format_groups(group_ids: Iterable[int]) -> str:
    """Name Raft groups as users know them."""
    return ", ".join([f"range {each}" if each else "the cluster catalog" for each in sorted(group_ids)])
