"""Formatting of text for terminals. Text from data may contain control sequences, and must be escaped."""

from collections.abc import Iterable


def escape_control_chars(text: str) -> str:
    """Return the text with all non-printable characters escaped."""
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)


def format_groups(group_ids: Iterable[int]) -> str:
    """Name Raft groups as users know them."""
    return ", ".join([f"range {each}" if each else "the placement driver" for each in sorted(group_ids)])


def format_size(size: int) -> str:
    """Format a byte count with a binary unit, as in "1.5 MiB"."""
    value = float(size)
    for unit in ("B", "KiB", "MiB", "GiB"):
        if value < 1024:
            return f"{value:.0f} {unit}" if unit == "B" else f"{value:.1f} {unit}"
        value /= 1024
    return f"{value:.1f} TiB"
