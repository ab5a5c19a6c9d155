"""The command `argosy services`, which lists the registered instances of services."""

import json
from typing import Any

import click

from argosy.cli.support import output
from argosy.cli.support.options import OPEN_DATA_HELP, json_option, target_options
from argosy.cli.support.target import Target
from argosy.txn.recipes.registry import ServiceInstance

COLUMNS = ("service", "address", "status", "metadata", "check output")


@click.command("services")
@click.argument("name", required=False)
@click.option("--passing", is_flag=True, help="Leave out the instances whose health check fails.")
@click.option("--watch", is_flag=True, help="Print the list again after each change, until interrupted.")
@json_option
@target_options(OPEN_DATA_HELP)
def services_command(target: Target, name: str | None, passing: bool, watch: bool, as_json: bool) -> None:
    """List the registered instances of all services, or of the service NAME.

    With --json, each list is one line.
    """
    with target.open_database(collect=watch) as db:
        for instances in db.watch_services(name, passing=passing):
            _print_instances(instances, as_json)
            if not watch:
                return


def _print_instances(instances: list[ServiceInstance], as_json: bool) -> None:
    if as_json:
        print(json.dumps([_instance_json(each) for each in instances]), flush=True)
    elif instances:
        rows = [(each.service, each.address, each.status, _format_metadata(each), each.output) for each in instances]
        output.console().print(output.make_table(output.format_count(len(rows), "instance"), COLUMNS, rows))
    else:
        print("no instances", flush=True)


def _format_metadata(instance: ServiceInstance) -> str:
    return " ".join(f"{key}={value}" for key, value in instance.metadata.items())


def _instance_json(instance: ServiceInstance) -> dict[str, Any]:
    return {
        "service": instance.service,
        "id": instance.id,
        "address": instance.address,
        "status": instance.status,
        "output": instance.output,
        "metadata": instance.metadata,
    }
