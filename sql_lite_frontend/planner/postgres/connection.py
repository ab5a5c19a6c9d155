"""The functions that a connection executes (sql_lite_frontend/postgres/calls.py): sleeps, locks and `set_config`."""

from functools import partial
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.functions.environment import Environment
from argosy.sql.functions.registry import in_postgres
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.site import Site

_LOCK_FUNCTIONS = {
    "pg_advisory_lock": "void",
    "pg_advisory_xact_lock": "void",
    "pg_try_advisory_lock": "bool",
    "pg_try_advisory_xact_lock": "bool",
    "pg_advisory_unlock": "bool",
}
_SIGNATURES = (
    *((name, key, result) for name, result in _LOCK_FUNCTIONS.items() for key in ("int8", "int4 int4")),
    ("pg_advisory_unlock_all", "", "void"),
    ("pg_sleep", "float8", "void"),
    ("pg_sleep_for", "interval", "void"),
)


def _call(name: str, environment: Environment, *arguments: Any) -> Any:
    if environment.session is None:
        raise SqlError("0A000", f"{name} is not supported in a default that this statement would evaluate")
    return environment.session(name, *arguments)


def _refuse_signal(name: str, *_: Any) -> bool:
    raise SqlError("0A000", f"{name} is not supported", hint="cancel or close the connection from its client")


def _request_session(_: Arguments, site: Site) -> None:
    site.environment(session=True)


def _refuse_shared(_: Arguments, site: Site) -> None:
    raise SqlError("0A000", "shared advisory locks are not supported", site.location, "use an exclusive lock")


FUNCTIONS = (
    # Before DROP DATABASE, tools call these for the other sessions in pg_stat_activity, which shows none.
    *(
        in_postgres(name, "int4", "bool", partial(_refuse_signal, name), volatile=True)
        for name in ("pg_cancel_backend", "pg_terminate_backend")
    ),
    *(
        in_postgres(name, arguments, result, partial(_call, name), volatile=True, context="environment")
        for name, arguments, result in _SIGNATURES
    ),
    # It is not strict, because a NULL value resets the setting.
    in_postgres(
        "set_config",
        "text text bool",
        "text",
        partial(_call, "set_config"),
        strict=False,
        volatile=True,
        context="environment",
    ),
    form(_request_session, "set_config", *dict.fromkeys(name for name, _, _ in _SIGNATURES)),
    form(_refuse_shared, *(f"{name}_shared" for name in _LOCK_FUNCTIONS)),
)
