"""The functions that a connection executes: sleeps, locks, signals, notifications, and `set_config`.

sql_lite_frontend/postgres/connection_functions.py runs them.
"""

from functools import partial

from argosy.sql.base.datatypes.pg_types import named_type
from argosy.sql.functions.registry import Function, in_postgres
from argosy.sql.planner.binding.registry import Arguments
from argosy.sql.planner.binding.session import call_session
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.plan import SetCall
from argosy.sql.planner.sets.functions import convert_to_signature, result_field, set_function

_LOCK_FUNCTIONS = {
    "pg_advisory_lock": "void",
    "pg_advisory_xact_lock": "void",
    "pg_try_advisory_lock": "bool",
    "pg_try_advisory_xact_lock": "bool",
    "pg_advisory_unlock": "bool",
}


def _in_session(name: str, arguments: str, result: str, strict: bool = True) -> Function:
    compute = partial(call_session, name)
    return in_postgres(name, arguments, result, compute, strict=strict, volatile=True, context="session")


def _listening_channels(args: Arguments, site: Site) -> SetCall:
    convert_to_signature(args, [""], site)
    fields = (result_field("", named_type("text")),)
    return SetCall(site.name, (site.environment(session=True),), fields, partial(call_session, site.name))


FUNCTIONS = (
    _in_session("pg_notify", "text text", "void", strict=False),
    set_function(_listening_channels, "pg_listening_channels"),
    _in_session("pg_cancel_backend", "int4", "bool"),
    _in_session("pg_terminate_backend", "int4 int8?", "bool"),
    _in_session("pg_stat_statements_reset", "oid? oid? int8? bool?", "timestamptz"),
    *(
        _in_session(name + mode, key, result)
        for name, result in _LOCK_FUNCTIONS.items()
        for mode in ("", "_shared")
        for key in ("int8", "int4 int4")
    ),
    _in_session("pg_advisory_unlock_all", "", "void"),
    _in_session("pg_sleep", "float8", "void"),
    _in_session("pg_sleep_for", "interval", "void"),
    _in_session("set_config", "text text bool", "text", strict=False),  # A NULL value resets the setting.
)
