"""The command `argosy recover give-up`, which replaces the ranges that have lost all replicas with empty ones."""

import sys
from contextlib import suppress

import click

from argosy.cli.support import output
from argosy.cli.support.admin_client import AdminSession, list_ranges
from argosy.cli.support.confirmation import EXIT_NOT_CONFIRMED, NOT_CONFIRMED, confirm, plan_options
from argosy.cli.support.loss_advice import LossAdvice
from argosy.cli.support.options import ID_TYPE, cluster_options
from argosy.cli.support.target import Target
from argosy.node.base.spans import SpanSet
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.protocol.admin import ListNodes
from argosy.ranges.placement.protocol.lost_ranges import AdminGiveUp, GetLossPlan, LossPlan
from argosy.sql.storage.key_notation import format_with_ids
from argosy.sql.storage.key_owners import all_owners
from argosy.txn.placement.messages import ExportRules
from argosy.txn.protocol.errors import Unavailable
from argosy.txn.sql_catalog.owners import Owners, read_owners

WARNING = """\
This data and its history are lost for good. Transactions that also wrote elsewhere may be left in part.
The lost nodes are removed permanently. Continue only if they are stopped, and never start them again."""


@click.command("give-up")
@click.option("--lost", required=True, help="Treat these nodes as permanently lost: ids, separated by commas.")
@plan_options
@cluster_options
def give_up_command(session: AdminSession, lost: str, plan: bool, yes: bool) -> None:
    """Replace the ranges that have no replica left with empty ones.

    The cluster keeps running. The command names the data that is lost, and asks you to confirm that the lost nodes are
    stopped. It removes them permanently. If it is interrupted, run it again.
    """
    try:
        numbers = sorted(set(map(int, lost.split(","))))
    except ValueError:
        raise click.BadParameter("give node ids, separated by commas, as in 4,5,6", param_hint="--lost") from None
    nodes = tuple([ID_TYPE.convert(each, None, None) for each in numbers])
    loss: LossPlan = session.request(GetLossPlan(nodes))
    recoverable = [each.group_id for each in loss.recoverable]
    survivor = (
        f"a replica of {output.format_ids('range', recoverable)} survives without a majority; see `argosy recover`"
    )
    if not loss.lost:
        raise click.ClickException(survivor if recoverable else "no range is lost, so there is nothing to give up")
    names = _name_data(session, loss)
    if session.as_json:
        ranges = [{"range": group_id, "data": data} for group_id, data in names]
        output.print_json({"nodes": nodes, "lost": ranges, "recoverable": recoverable})
    lines = [f"plan to give up {output.format_ids('node', nodes)}:"]
    lines += [f"  range {group_id} loses {data}" for group_id, data in names]
    if recoverable:
        lines.append(f"  not given up: {survivor} afterwards")
    click.echo("\n".join([*lines, WARNING]), err=session.as_json)
    if plan:
        return
    if not yes and not confirm():
        click.echo(NOT_CONFIRMED, err=True)
        sys.exit(EXIT_NOT_CONFIRMED)
    advice = _prepare_advice(session, nodes, loss)
    session.request(AdminGiveUp(nodes, loss.lost))
    click.echo(advice.format(), err=session.as_json)


def _prepare_advice(session: AdminSession, nodes: tuple[int, ...], loss: LossPlan) -> LossAdvice:
    """Gather the facts for the next steps. No backup of the empty ranges can precede the timestamp."""
    lost = SpanSet()
    for each in loss.lost:
        lost.add(each.start, each.end)
    labels = [set(each.labels) for each in session.request(ListNodes()).nodes if each.node in nodes]
    required = [each.required for each in session.request(ExportRules()).rules if each.required]
    # If a rule still requires the labels of a lost node, then another node has them (rule LR2).
    are_replaced = any(each.issuperset(wanted) for each in labels for wanted in required)
    owners = None
    with session.connect() as (connection, driver):
        with suppress(Unavailable):
            owners = driver.run(all_owners(connection.core))
        timestamp = driver.run(connection.core.router.get_timestamps())
    if timestamp is None:
        raise Unavailable("the placement driver did not respond, so nothing was given up; run the command again")
    target = Target(session.address, session.tls_dir, session.data).options()
    return LossAdvice(lost, owners, timestamp, target, ignores_placement=not are_replaced)


def _name_data(session: AdminSession, loss: LossPlan) -> list[tuple[int, str]]:
    """Return the group id of each lost range, with a phrase for its data and its placement rule."""
    with session.connect() as (connection, driver):
        try:
            owners = driver.run(read_owners(connection.core.with_keyspace(SQL_SPACE).begin()))
        except Unavailable:  # Offline recovery of the catalog is possible only once all keys have a replica.
            click.echo("warning: the SQL catalog is unavailable, so tables and indexes are not named", err=True)
            owners = Owners()
    # With names, the end of a span would mention a table that loses nothing.
    rules = {each.descriptor: f" (rule for {each.rule})" for each in list_ranges(session.request) if each.rule}
    return [
        (each.group_id, owners.describe(each.start, each.end, format_with_ids) + rules.get(each, ""))
        for each in loss.lost
    ]
