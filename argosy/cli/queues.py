"""The command `argosy queues`, which lists work queues, shows their items, and moves items to another queue."""

from dataclasses import asdict

import click
from click.core import ParameterSource

from argosy.api.coordination.recipes.queues import PEEK_ITEMS, Queue
from argosy.cli.support import notation, output
from argosy.cli.support.options import OPEN_DATA_HELP, json_option, target_options
from argosy.cli.support.progress import stage_progress
from argosy.cli.support.target import Target
from argosy.txn.recipes.queue_inspection import QueueEntry

ITEM_COLUMNS = ("id", "state", "deliveries", "value")
VALUE_CHARS_MAX = 200


@click.command("queues")
@click.argument("name", required=False)
@click.option("--limit", type=click.IntRange(1), default=PEEK_ITEMS, show_default=True, help="Show this many items.")
@click.option("--requeue-to", metavar="QUEUE", help="Move the items that are not taken to this queue.")
@click.option("--id", "ids", metavar="ID", multiple=True, help="Move only this item. Can be repeated.")
@json_option
@target_options(OPEN_DATA_HELP)
def queues_command(
    target: Target, name: str | None, limit: int, requeue_to: str | None, ids: tuple[str, ...], as_json: bool
) -> None:
    """List the queues that have items, or show the items of the queue NAME without taking them.

    \b
    argosy queues failed
    argosy queues failed --requeue-to jobs

    With --json, each queue or item is one line.
    """
    if requeue_to is not None and name is None:
        raise click.UsageError("--requeue-to needs the NAME of the queue that has the items")
    if ids and requeue_to is None:
        raise click.UsageError("--id needs --requeue-to")
    if (
        requeue_to is not None
        and click.get_current_context().get_parameter_source("limit") is ParameterSource.COMMANDLINE
    ):
        raise click.UsageError("--limit does not apply to --requeue-to; choose the items with --id")
    with target.open_database(collect=False) as db:
        if name is None:
            _print_queues(db.queues(), as_json)
        elif requeue_to is None:
            _print_items(db.queue(name), limit, as_json)
        else:
            _requeue(db.queue(name), requeue_to, set(ids), as_json)


def _print_queues(counts: dict[str, int], as_json: bool) -> None:
    if as_json:
        for name, count in counts.items():
            print(notation.format_json(queue=name, items=count))
    elif counts:
        rows = [(name, f"{count:,}") for name, count in counts.items()]
        output.console().print(output.make_table(output.format_count(len(rows), "queue"), ("queue", "items"), rows))
    else:
        print("no queue has items")


def _print_items(queue: Queue, limit: int, as_json: bool) -> None:
    entries = queue.peek(limit)
    if as_json:
        for each in entries:
            print(notation.format_json(**asdict(each)))
    elif entries:
        title = f"{len(entries):,} of {output.format_count(max(queue.count(), len(entries)), 'item')}"
        output.console().print(output.make_table(title, ITEM_COLUMNS, [_item_row(each) for each in entries]))
    else:
        print("no items")


def _item_row(entry: QueueEntry) -> tuple[str, ...]:
    state = f"due in {entry.due_in:,.0f} s" if entry.state == "delayed" else entry.state
    value = notation.format_for_terminal(entry.value)
    if len(value) > VALUE_CHARS_MAX:
        value = f"{value[:VALUE_CHARS_MAX]}…"
    return entry.id, state, str(entry.deliveries), value


def _requeue(queue: Queue, to: str, ids: set[str], as_json: bool) -> None:
    total = len(ids) or queue.count()
    with stage_progress("{:,}".format) as report:
        moved = queue.requeue(to, ids=ids or None, progress=lambda done: report("moving", done, total))
    print(notation.format_json(moved=moved) if as_json else f"moved {output.format_count(moved, 'item')}")
    if moved < len(ids):
        raise click.ClickException(f"{len(ids) - moved} of the ids did not move: the item is taken or not in the queue")
