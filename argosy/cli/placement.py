"""The command `argosy placement`, which sets, lists and removes placement rules."""

import sys
from collections.abc import Callable
from functools import partial

import click

from argosy.api.placement import PlacementInfo
from argosy.api.sync import Database
from argosy.cli.support import output
from argosy.cli.support.confirmation import EXIT_NOT_CONFIRMED, NOT_CONFIRMED, confirm, no_wait_option, plan_options
from argosy.cli.support.options import OPEN_DATA_HELP, json_option, target_options
from argosy.cli.support.progress import stage_progress
from argosy.cli.support.selection import Selection, selection_options
from argosy.cli.support.target import Target
from argosy.node.base.terminal import escape_control_chars, format_size

COLUMNS = ("rule", "replicas", "required labels", "preferred leaders", "ranges", "size", "state")


def _change_options(command: Callable[..., None]) -> Callable[..., None]:
    for option in (
        target_options(OPEN_DATA_HELP),
        json_option,
        plan_options,
        selection_options(
            click.ClickException, index="a rule covers a table with all its indexes, so select the --table"
        ),
    ):
        command = option(command)
    return command


@click.group("placement")
def placement_command() -> None:
    """Say where a key prefix, a mapping, a database or a table is stored.

    The rule of a database covers its present and future tables. The most specific rule applies, and other data follows
    `argosy rules`.

    \b
      argosy placement set --database shop --require region=eu
      argosy placement set --table orders --replicas 5
      argosy placement list
    """


@placement_command.command("set")
@click.option("--replicas", type=int, help="Keep this many replicas: 1, 3, 5 or 7.")
@click.option("--require", metavar="LABELS", multiple=True, help="Use only nodes with labels like region=eu,disk=ssd.")
@click.option("--prefer-leaders", metavar="LOCALITY", multiple=True, help="Keep leaders here. Repeat it for fallbacks.")
@no_wait_option
@_change_options
def set_command(
    target: Target,
    as_json: bool,
    plan: bool,
    yes: bool,
    no_wait: bool,
    replicas: int | None,
    require: tuple[str, ...],
    prefer_leaders: tuple[str, ...],
    selection: Selection,
) -> None:
    """Create or replace a rule. The command prints its plan first, and waits for the data to move."""
    with target.open_database(collect=False) as db:
        labels = ",".join(require)
        data = selection.rule_data()
        change = partial(db.set_placement, replicas=replicas, require=labels, prefer_leaders=prefer_leaders, **data)
        _execute(db, change, as_json, plan, yes, no_wait)


@placement_command.command("remove")
@_change_options
def remove_command(target: Target, as_json: bool, plan: bool, yes: bool, selection: Selection) -> None:
    """Remove a rule, so that its data follows the next wider one. That move happens in the background."""
    with target.open_database(collect=False) as db:
        _execute(db, partial(db.remove_placement, **selection.rule_data()), as_json, plan, yes, no_wait=True)


@placement_command.command("list")
@click.option("--wait", is_flag=True, help="First wait until all rules are met.")
@json_option
@target_options(OPEN_DATA_HELP)
def list_command(target: Target, as_json: bool, wait: bool) -> None:
    """List the rules, and whether they are met."""
    with target.open_database(collect=False) as db:
        if wait:
            _wait(db)
        rules = db.placement_rules()
    if as_json:
        output.print_json([_rule_json(each) for each in rules])
    else:
        if rules:
            output.console().print(output.make_table("", COLUMNS, map(_rule_cells, rules)))
        click.echo("data without a rule has the default one, which `argosy rules` shows")


def _execute(
    db: Database, change: Callable[..., PlacementInfo], as_json: bool, plan_only: bool, yes: bool, no_wait: bool
) -> None:
    plan = change(dry_run=True)
    _print_plan(plan, as_json)
    if plan_only:
        return
    if not yes and not confirm():
        click.echo(NOT_CONFIRMED, err=True)
        sys.exit(EXIT_NOT_CONFIRMED)
    change()
    if not no_wait:
        _wait(db, plan.name)
    if not as_json:
        click.echo("changed; `argosy ranges` shows the progress" if no_wait else "the data is in place")


def _wait(db: Database, name: str | None = None) -> None:
    try:
        with stage_progress(partial(output.format_count, noun="range")) as progress:
            db.wait_for_placement(name, progress=progress)
    except KeyboardInterrupt:
        click.echo("\nthe data keeps moving; run `argosy placement list --wait` to see the progress", err=True)
        raise


def _print_plan(plan: PlacementInfo, as_json: bool) -> None:
    if as_json:
        output.print_json(_rule_json(plan))
        return
    click.echo(f"plan for {escape_control_chars(plan.name)}:")
    click.echo(
        f"  up to {format_size(plan.bytes_to_move)} to copy, in {output.format_count(plan.unmet_ranges, 'range')}"
    )
    if plan.survives:
        click.echo(f"  afterwards the data survives {output.format_failure(plan.survives)}")
    for text in filter(None, (plan.problem, plan.warning)):
        click.echo(f"  warning: {escape_control_chars(text)}")


def _rule_cells(rule: PlacementInfo) -> tuple[object, ...]:
    state = (
        "met"
        if rule.met
        else rule.problem or rule.warning or f"{output.format_count(rule.unmet_ranges, 'range')} to move"
    )
    policy = (rule.replicas or "-", rule.require or "-", "; ".join(rule.prefer_leaders) or "-")
    return rule.name, *policy, rule.range_count, format_size(rule.size), state


def _rule_json(rule: PlacementInfo) -> dict[str, object]:
    return {
        "rule": rule.name,
        "replicas": rule.replicas,
        "require": rule.require,
        "prefer_leaders": rule.prefer_leaders,
        "ranges": rule.range_count,
        "size": rule.size,
        "met": rule.met,
        "unmet_ranges": rule.unmet_ranges,
        "bytes": rule.bytes_to_move,
        "survives": rule.survives,
        "problem": rule.problem,
        "warning": rule.warning,
    }
