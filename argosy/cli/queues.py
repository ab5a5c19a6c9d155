"""The command `argosy queues`, which lists work queues, shows their items, and moves or deletes items."""

from functools import partial

import click
from click.core import ParameterSource

from argosy.api.coordination.recipes.queues import PEEK_ITEMS, Queue, QueueFormat
from argosy.api.sync import Database
from argosy.cli.support import notation, output
from argosy.cli.support.mappings import describe, shown
from argosy.cli.support.options import OPEN_DATA_HELP, json_option, target_options
from argosy.cli.support.progress import stage_progress
from argosy.cli.support.target import Target
from argosy.txn.client.codec_records import BUILT_IN_CODECS
from argosy.txn.recipes.queue import KvQueue, codec_record
from argosy.txn.recipes.queue_inspection import QueueEntry, peek

ITEM_COLUMNS = ("id", "state", "deliveries", "age", "value", "error")
JSON_FIELDS = ("id", "value", "deliveries", "state", "due_in", "error", "age")
VALUE_CHARS_MAX = 200


@click.command("queues")
@click.argument("name", required=False)
@click.option("--limit", type=click.IntRange(1), default=PEEK_ITEMS, show_default=True, help="Show this many items.")
@click.option("--requeue-to", metavar="QUEUE", help="Move the items that are not taken to this queue.")
@click.option("--id", "ids", metavar="ID", multiple=True, help="Move or delete only this item. Can be repeated.")
@click.option("--delete", is_flag=True, help="Delete the items that --id names, unless they are taken.")
@click.option("--purge", is_flag=True, help="Delete all items that are not taken.")
@json_option
@target_options(OPEN_DATA_HELP)
def queues_command(
    target: Target,
    name: str | None,
    limit: int,
    requeue_to: str | None,
    ids: tuple[str, ...],
    delete: bool,
    purge: bool,
    as_json: bool,
) -> None:
    """List the queues that have items, or show the items of the queue NAME without taking them.

    \b
    argosy queues failed
    argosy queues failed --requeue-to jobs
    argosy queues failed --purge

    With --json, each queue or item is one line.
    """
    given = {"--requeue-to": requeue_to is not None, "--delete": delete, "--purge": purge}
    action, *others = [option for option, is_given in given.items() if is_given] or [""]
    if others:
        raise click.UsageError("give only one of --requeue-to, --delete and --purge")
    if action and name is None:
        raise click.UsageError(f"{action} needs the NAME of the queue that has the items")
    if ids and (purge or not action):
        raise click.UsageError("--id needs --requeue-to or --delete")
    if delete and not ids:
        raise click.UsageError("--delete needs --id; to delete all items, use --purge")
    if action and click.get_current_context().get_parameter_source("limit") is ParameterSource.COMMANDLINE:
        raise click.UsageError(f"--limit does not apply to {action}; choose the items with --id")
    with target.open_database(collect=False) as db:
        if name is None:
            _print_queues(db, as_json)
        elif not action:
            _print_items(db, name, limit, as_json)
        else:
            _remove(db.queue(name), requeue_to, set(ids), as_json)


def _print_queues(db: Database, as_json: bool) -> None:
    queues = [(name, count, db.queue(name).oldest_age()) for name, count in db.queues().items()]
    if as_json:
        for name, count, age in queues:
            print(notation.format_json(queue=name, items=count, oldest_age=age))
    elif queues:
        rows = [(name, f"{count:,}", _format_age(age)) for name, count, age in queues]
        title = output.format_count(len(rows), "queue")
        output.console().print(output.make_table(title, ("queue", "items", "oldest"), rows))
    else:
        print("no queue has items")


def _format_age(seconds: float | None) -> str:
    return "" if seconds is None else f"{seconds:,.0f} s"


def _print_items(db: Database, name: str, limit: int, as_json: bool) -> None:
    entries = db.runner.run(peek(KvQueue(db._core, name), limit))
    decoded: list[str | None] = [None] * len(entries)
    found = describe(db, codec_record(name))
    for codec in BUILT_IN_CODECS:
        if found and found.codec == codec:
            decoded = [shown(partial(QueueFormat(name, codec).decode_value, each.id), each.value) for each in entries]
    if as_json:
        for each, text in zip(entries, decoded, strict=True):
            fields = {name: getattr(each, name) for name in JSON_FIELDS}
            print(notation.format_json(**fields, decoded=text))
    elif entries:
        title = f"{len(entries):,} of {output.format_count(max(db.queue(name).count(), len(entries)), 'item')}"
        output.console().print(output.make_table(title, ITEM_COLUMNS, list(map(_item_row, entries, decoded))))
    else:
        print("no items")


def _item_row(entry: QueueEntry, decoded: str | None) -> tuple[str, ...]:
    state = f"due in {entry.due_in:,.0f} s" if entry.state == "delayed" else entry.state
    texts = map(
        notation.format_for_terminal, (decoded.encode() if decoded else entry.value, (entry.error or "").encode())
    )
    cut = [each if len(each) <= VALUE_CHARS_MAX else f"{each[:VALUE_CHARS_MAX]}…" for each in texts]
    return entry.id, state, str(entry.deliveries), _format_age(entry.age), *cut


def _remove(queue: Queue, to: str | None, ids: set[str], as_json: bool) -> None:
    total = len(ids) or queue.count()
    with stage_progress("{:,}".format) as report:
        if to is not None:
            count = queue.requeue(to, ids=ids or None, progress=lambda done: report("moving", done, total))
        else:
            count = queue.delete(ids) if ids else queue.purge(progress=lambda done: report("deleting", done, total))
    verb = "deleted" if to is None else "moved"
    print(notation.format_json(**{verb: count}) if as_json else f"{verb} {output.format_count(count, 'item')}")
    if count < len(ids):
        problem = "were not deleted" if to is None else "did not move"
        raise click.ClickException(f"{len(ids) - count} of the ids {problem}: the item is taken or not in the queue")
