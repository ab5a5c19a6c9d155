"""The caches of the PostgreSQL, etcd and HTTP gateways."""

from copy import copy

from argosy.gateway.postgres.activity.texts import fingerprint
from tests.shortcuts.hooks import Shortcut, around, checked, dict_cache, never, together

FORMATS = "gateway.postgres.formats:Formats"
MONITOR = "gateway.postgres.activity.monitor:Monitor"
ACCEPTS = "gateway.access.logins:Logins._accepts"


def _forget_formats(hook, original, formats, *arguments):
    if not hook.takes():
        formats._end_generation()
    return original(formats, *arguments)


def _without_entries(formats):
    empty = copy(formats)
    empty._parameters = {}
    empty._rows = {}
    empty._cached_columns = 0
    return empty


def _audit_parameters(hook, original, formats, prepared, *arguments):
    values = original(formats, prepared, *arguments)
    unused = copy(prepared)
    unused.parameter_format = None
    hook.compare(values, original(_without_entries(formats), unused, *arguments), prepared.parsed.text)
    return values


def _audit_rows(hook, original, formats, portal):
    found = original(formats, portal)
    if found is not None:
        codes = (int(portal.binary),) if portal.formats is None else portal.formats
        hook.compare(found, _without_entries(formats)._find_rows(portal.columns, portal.column_types, codes))
    return found


async def _audit_password(hook, original, logins, name, verifier, password):
    is_accepted = await original(logins, name, verifier, password)
    if is_accepted:
        hook.compare(is_accepted, verifier.accepts(password), name)
    return is_accepted


SHORTCUTS = (
    Shortcut(
        "formats",
        "A codec depends only on the types, the encoding and the text style.",
        "select-only",
        together(around(f"{FORMATS}.parameters", _forget_formats), around(f"{FORMATS}.rows", _forget_formats)),
        together(around(f"{FORMATS}.parameters", _audit_parameters), around(f"{FORMATS}.rows", _audit_rows)),
        (f"{FORMATS}._rows",),
    ),
    Shortcut(
        "digit-parameters",
        "A few plain digits are an integer in its type's range.",
        "integer-parameters",
        never(f"{FORMATS}.parameters", "data.isdigit()"),
    ),
    Shortcut(
        "fingerprints",
        "Texts with one hash or one template have one fingerprint.",
        "orm-select",
        never(f"{MONITOR}.fingerprint_of", "self._fingerprints.get(key)"),
        checked(f"{MONITOR}.fingerprint_of", lambda monitor, portal: fingerprint(portal.prepared.parsed.text)),
        (f"{MONITOR}._fingerprints",),
    ),
    dict_cache(
        "header-blocks",
        "A block means the same until HPACK's dynamic table changes.",
        "grpc-headers",
        "gateway.rpc.h2_state:_Decoder.decode",
        lambda decoder, data, raw=False: (decoder._cache, data),
        "gateway.rpc.h2_state:_Decoder._cache",
    ),
    Shortcut(
        "passwords",
        "A password stays right for as long as its verifier stays.",
        "logins",
        never(ACCEPTS, 'hmac.compare_digest(self._accepted.get(name, b""), proof)'),
        around(ACCEPTS, _audit_password),
    ),
)
