"""The notation for keys and values on the command line: UTF-8 text, or hexadecimal after `0x`.

With --hex, `parse` inverts `format_key`, `format_value` and `format_json` for any bytes. Text that starts with `0x` is
therefore written in hexadecimal.
"""

import json

import click

from argosy.node.base.terminal import escape_control_chars
lazy from argosy.ranges.base.keys import USER_SPACE
lazy from argosy.txn.protocol.key_notation import KeyNotation, space_of
lazy from argosy.txn.protocol.mapping_keys import MARKER

QUOTED_CHARS_MAX = 40  # The part of an invalid argument that its error message repeats.
HEX_PREFIX = "0x"
STDIN_VALUE = "-"  # The VALUE argument that stands for standard input.
NO_VALUE = STDIN_VALUE  # The output for a missing value. `format_value` never returns it.


class InvalidArgument(click.ClickException):
    """A usage error that is reported in one line."""

    exit_code = 2


text_option = click.option(
    "--text/--hex", default=None, help="Take the arguments that start with 0x as text, or as hexadecimal bytes."
)


def parse(argument: str, name: str, as_text: bool | None) -> bytes:
    """Return the bytes that an argument stands for. `as_text` is the value of `text_option`."""
    quoted = escape_control_chars(argument[:QUOTED_CHARS_MAX]) + "..." * (len(argument) > QUOTED_CHARS_MAX)
    if argument.startswith(HEX_PREFIX) and not as_text:
        try:
            data = bytes.fromhex(argument.removeprefix(HEX_PREFIX))
        except ValueError:
            if as_text is not None:
                raise InvalidArgument(f"{name} {quoted} is not valid hexadecimal; write two digits per byte") from None
        else:
            if as_text is None:
                raise InvalidArgument(f"{name} {quoted} can be text or hexadecimal bytes; pass --text or --hex")
            return data
    try:
        return argument.encode()
    except UnicodeEncodeError:
        raise InvalidArgument(f"{name} is not valid UTF-8; write its bytes after 0x, and pass --hex") from None


def format_key(key: bytes) -> str:
    """Format a key so that it can be copied into a command.

    Hexadecimal is also used for a key that is empty, looks like an option or an item, or has a space at either end.
    """
    text = format_value(key)
    is_plain = text and text == text.strip() and not text.startswith("-") and not is_like_item(key)
    return text if is_plain else _hex(key)


def format_named_key(key: bytes) -> str:
    """Format a key for reading. That of a mapping has its name, and a plain key never looks like that."""
    if key.startswith(MARKER):
        return KeyNotation().format(USER_SPACE + key)
    return format_key(key)


def is_like_item(key: bytes) -> bool:
    """Return whether a plain key reads like the name of a mapping's key."""
    return key.startswith(b"mapping:") and bool(space_of(key.decode(errors="replace")))


def format_value(value: bytes) -> str:
    """Format a value on one line, without tabs or other control characters."""
    text = _text_or_hex(value)
    return text if text.isprintable() and text != STDIN_VALUE else _hex(value)


def format_json(**fields: bytes | str | float | None) -> str:
    """Format a JSON object on one line. Unprintable characters appear only as JSON escapes."""
    plain = {name: _text_or_hex(each) if isinstance(each, bytes) else each for name, each in fields.items()}
    if isinstance(key := fields.get("key"), bytes) and is_like_item(key):
        plain["key"] = _hex(key)
    line = json.dumps(plain, ensure_ascii=False)
    return line if line.isprintable() else json.dumps(plain)


def format_for_terminal(value: bytes, multiline: bool = False) -> str:
    """Format a value for reading, with control characters escaped. `multiline` keeps line breaks and tabs."""
    text = _decode(value)
    if text is None:
        return _hex(value)
    if not multiline:
        return escape_control_chars(text)
    return "".join(each if each in "\n\t" else escape_control_chars(each) for each in text)


def _text_or_hex(data: bytes) -> str:
    text = _decode(data)
    return _hex(data) if text is None or text.startswith(HEX_PREFIX) else text


def _decode(data: bytes) -> str | None:
    """Return the data as text, or None if it is binary. No command-line argument can hold a zero byte."""
    try:
        return None if 0 in data else data.decode("utf-8")
    except UnicodeDecodeError:
        return None


def _hex(data: bytes) -> str:
    return HEX_PREFIX + data.hex()
