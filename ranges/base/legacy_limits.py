"""The size limits below cluster version 6, which nodes of earlier releases enforce and rely on.

Such a node closes the connection on a request beyond them, so neither a client nor a node may send it one.
"""

from argosy.node.base.codec import Dispatchable
from argosy.node.base.permissions import KeyAccess
from argosy.node.protocol.versions import FINALIZE_ADVICE, Unsupported
from argosy.ranges.base.config import LEGACY_KEY_BYTES_MAX, LEGACY_VALUE_BYTES_MAX, SIZES_VERSION
from argosy.ranges.base.keys import is_legacy_key

LONG_KEY = f"a key of more than {LEGACY_KEY_BYTES_MAX} bytes (a zero byte counts twice)"
LARGE_VALUE = f"a value of more than {LEGACY_VALUE_BYTES_MAX} bytes"


def oversized_part(access: KeyAccess | None) -> str:
    """Return a description of what exceeds the earlier limits in a request, or an empty string."""
    if access is None:
        return ""
    if any(value is not None and len(value) > LEGACY_VALUE_BYTES_MAX for _, value in access.writes):
        return LARGE_VALUE
    bounds = [bound.removesuffix(b"\x00") for span in (*access.spans, *access.write_spans) for bound in span]
    return "" if all(map(is_legacy_key, (*access.reads, *bounds, *[key for key, _ in access.writes]))) else LONG_KEY


def oversized_in_request(message: Dispatchable) -> str:
    """Return the `oversized_part` of a request."""
    return oversized_part(message.key_access())


def too_old(part: str) -> Unsupported:
    """Return the refusal of a request with an oversized part."""
    return Unsupported(f"{part} needs cluster version {SIZES_VERSION}; {FINALIZE_ADVICE}")
