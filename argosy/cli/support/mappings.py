"""The items of mappings as text. Only the built-in codecs decode values, so stored bytes never run code."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial

from argosy.api.sync import Database
from argosy.node.base.errors import PermissionDenied
from argosy.txn.protocol.errors import BadInput, DecodeError
lazy from argosy.api.mapping.rows import RowFormat
lazy from argosy.cli.support.notation import HEX_PREFIX

CODECS = ("cbor", "json")
SAMPLE_ITEMS = 20  # the values from which the codec is recognized
Listing = tuple[tuple[str, str], Iterator[tuple[str, str | int]]]


def list_mappings(db: Database, name: str = "", codec: str = "") -> Listing:
    """Return the columns and rows that list all mappings, or the items of one in Python's notation. Raises BadInput."""
    if not name:
        return ("mapping", "items"), ((each, len(db.mapping(each))) for each in db.mapping_names())
    row_format = _find_format(db, name, codec)
    decode_value = partial(row_format.decode_value, "")
    rows = db.scan(prefix=row_format.prefix)
    return ("key", "value"), ((_shown(row_format.decode_key, key), _shown(decode_value, value)) for key, value in rows)


def _find_format(db: Database, name: str, codec: str) -> RowFormat:
    """Return the format with this codec, or the recorded one, or else the only one that decodes the first values."""
    formats = {"cbor": RowFormat(name, "cbor"), "json": RowFormat(name, "json")}
    values = [value for _, value in db.scan(prefix=formats["cbor"].prefix, limit=SAMPLE_ITEMS)]
    if not values:
        raise BadInput(f"mapping {name!r} has no items; leave out the name to list the mappings")
    with suppress(PermissionDenied):
        codec = codec or (db.runner.run(formats["cbor"].record.read(db._core.begin())) or b"").decode("latin-1")
    fitting = [
        each
        for each, row_format in formats.items()
        if not any(_shown(partial(row_format.decode_value, ""), value).startswith(HEX_PREFIX) for value in values)
    ]
    chosen = codec or (fitting[0] if len(fitting) == 1 else "")
    if chosen not in formats:
        raise BadInput(f"the codec of mapping {name!r} is not recognized; add cbor or json after its name")
    return formats[chosen]


def _shown(decode: Callable[[bytes], object], data: bytes) -> str:
    try:
        return repr(decode(data))
    except DecodeError, ValueError:  # Python refuses to print an integer with thousands of digits.
        return HEX_PREFIX + data.hex()
