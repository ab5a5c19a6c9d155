"""The command `argosy leases`, which lists leases with a time to live, shows the keys of one, or revokes it."""

from typing import Any

import click

from argosy.api.sync import Database
from argosy.cli.support import notation, output
from argosy.cli.support.options import OPEN_DATA_HELP, json_option, target_options
from argosy.cli.support.target import Target
from argosy.ranges.base.keys import USER_SPACE, format_range_key
from argosy.txn.leases.client import LeaseInfo, lease_client
from argosy.txn.leases.records import LEASE_ID_MAX

COLUMNS = ("lease", "ttl", "expires in")


@click.command("leases")
@click.argument("lease_id", metavar="[ID]", type=click.IntRange(1, LEASE_ID_MAX), required=False)
@click.option("--revoke", is_flag=True, help="End the lease ID now, and delete its keys.")
@json_option
@target_options(OPEN_DATA_HELP)
def leases_command(target: Target, lease_id: int | None, revoke: bool, as_json: bool) -> None:
    """List the live leases of all clients, or show the lease ID with its keys.

    Keys that were written with a TTL have leases too, which keys with about the same deadline share. The exit status is
    1 if the lease ID is not live.
    """
    if revoke and lease_id is None:
        raise click.UsageError("--revoke needs the id of a lease, as in `argosy leases 42 --revoke`")
    with target.open_database(collect=False) as db:
        if lease_id is None:
            _print_leases(db.leases(), as_json)
        elif revoke:
            _revoke(db, lease_id, as_json)
        else:
            _print_lease(db, lease_id, as_json)


def _print_leases(leases: list[LeaseInfo], as_json: bool) -> None:
    if as_json:
        output.print_json([_lease_json(lease) for lease in leases])
    elif leases:
        rows = [(lease.id, _format_seconds(lease.ttl), _format_seconds(lease.remaining)) for lease in leases]
        output.console().print(output.make_table(output.format_count(len(leases), "lease"), COLUMNS, rows))
    else:
        print("no leases")


def _print_lease(db: Database, lease_id: int, as_json: bool) -> None:
    client = lease_client(db._core)
    range_keys = db.runner.run(client.keys(lease_id))
    lease = db.runner.run(client.inspect([lease_id])).get(lease_id)
    if lease is None:
        raise _not_live(lease_id)
    keys = [notation.format_key(key[1:]) for key in range_keys if key[:1] == USER_SPACE]
    internal_keys = [format_range_key(key) for key in range_keys if key[:1] != USER_SPACE]
    if as_json:
        output.print_json({**_lease_json(lease), "keys": keys, "internal_keys": internal_keys})
        return
    times = f"ttl {_format_seconds(lease.ttl)}, expires in {_format_seconds(lease.remaining)}"
    print(f"lease {lease_id}: {times}, {output.format_count(len(range_keys), 'key')}")
    for key in keys + internal_keys:
        print(key)


def _revoke(db: Database, lease_id: int, as_json: bool) -> None:
    if not db.revoke_lease(lease_id):
        raise _not_live(lease_id)
    print(notation.format_json(revoked=lease_id) if as_json else f"revoked lease {lease_id}")


def _not_live(lease_id: int) -> click.ClickException:
    return click.ClickException(f"lease {lease_id} has ended or never existed; `argosy leases` lists the live ones")


def _lease_json(lease: LeaseInfo) -> dict[str, Any]:
    return {"id": lease.id, "ttl_seconds": lease.ttl, "remaining_seconds": lease.remaining}


def _format_seconds(seconds: float) -> str:
    return output.format_duration(round(seconds * 1000))
