"""The functions that a connection executes (sql_lite_frontend/postgres/calls.py): sleeps, locks and `set_config`."""

from functools import partial
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.functions.environment import Environment
from argosy.sql.planner.postgres.registry import Arguments, Site, define, form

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


# Before DROP DATABASE, tools call these for the other sessions in pg_stat_activity, which shows none.
for _name in ("pg_cancel_backend", "pg_terminate_backend"):
    define(_name, "int4", "bool", partial(_refuse_signal, _name), volatile=True)
for _name, _arguments, _result in _SIGNATURES:
    define(_name, _arguments, _result, partial(_call, _name), volatile=True, context="environment")
# It is not strict, because a NULL value resets the setting.
define(
    "set_config",
    "text text bool",
    "text",
    partial(_call, "set_config"),
    strict=False,
    volatile=True,
    context="environment",
)


@form("set_config", *dict.fromkeys(name for name, _, _ in _SIGNATURES))
def _request_session(_: Arguments, site: Site) -> None:
    site.environment(session=True)


@form(*(f"{name}_shared" for name in _LOCK_FUNCTIONS))
def _refuse_shared(_: Arguments, site: Site) -> None:
    raise SqlError("0A000", "shared advisory locks are not supported", site.location, "use an exclusive lock")
