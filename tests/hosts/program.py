"""A program that changes its interpreter as the host in its first argument does, and then runs the checks."""

import decimal
import importlib
import os
import sys
import time


def change_settings():
    for context in (decimal.DefaultContext, decimal.getcontext()):
        context.prec, context.Emin, context.Emax, context.capitals, context.clamp = 2, -2, 2, 0, 1
        context.rounding = decimal.ROUND_DOWN
        context.traps = {each: each is not decimal.InvalidOperation for each in context.traps}
    sys.set_int_max_str_digits(640)
    sys.setrecursionlimit(400)
    os.umask(0o077)
    os.environ["TZ"] = "Asia/Kathmandu"
    time.tzset()


def main(host, scripts):
    if host == "gevent-late":  # as in `gunicorn --preload`
        for name in ("argosy.dbapi", "argosy.runtime.shared.standby", "argosy.sql.postgres.direct"):
            importlib.import_module(name)
    if host.startswith("gevent"):
        importlib.import_module("gevent.monkey").patch_all()
        importlib.import_module("tests.hosts.green").run()
    if host == "other-unix":
        importlib.import_module("tests.hosts.portable").run()
    if host == "settings":
        change_settings()
    from tests.hosts import checks

    checks.run(scripts)


if __name__ == "__main__":
    main(*sys.argv[1:])
