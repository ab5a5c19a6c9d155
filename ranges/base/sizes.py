"""The size limits below cluster version 6, which nodes of earlier releases enforce and rely on."""

from argosy.node.base.codec import Dispatchable
from argosy.node.base.errors import ClusterTooOld
from argosy.node.base.permissions import KeyAccess
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.versions import FINALIZE_ADVICE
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


def oversized_for_storage(message: Dispatchable) -> str:
    """Return the `oversized_part` of a request, unless it is a query. A query reaches no log, and finds nothing."""
    return "" if message.kind in ("query", "nearby") else oversized_part(message.key_access())


def too_old_error(part: str) -> ClusterTooOld:
    """Return the error for a request with an oversized part."""
    return ClusterTooOld(f"{part} needs cluster version {SIZES_VERSION}; {FINALIZE_ADVICE}")


def check_refusal(reply: Refused, access: KeyAccess | None) -> Refused:
    """Return a refusal, or raise ClusterTooOld if an earlier release has called an oversized request invalid."""
    if reply.reason.startswith("invalid ") and (part := oversized_part(access)):
        raise too_old_error(part)
    return reply
