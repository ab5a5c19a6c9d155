"""The `argosy` command line.

Each command family is one module, which holds its click declarations and its implementation:

    start.py         start: runs a node
    init.py          init: creates the cluster for nodes that wait to join
    node_log/        the events and warnings that a node logs
    cores/           the supervisor of start --cores
    store.py         the program of one of its stores
    dev/             dev: runs a local cluster in one terminal
    keys.py          get, put, add, ttl, delete, scan, watch and outcome
    leases.py        leases: lists, shows and revokes leases with a time to live
    locks.py         lock and elect: hold a lock or a leadership while a command runs
    queues.py        queues: lists work queues, shows their items, and requeues dead letters
    services.py      services: lists the registered instances of services
    activity.py      activity: shows and stops PostgreSQL sessions, and shows their statements
    status.py        status and nodes
    ranges.py        ranges, rules, split, merge and move
    placement.py     placement: sets, lists and removes placement rules
    decommission.py  drain, undrain, decommission and recommission
    backup.py        backup, restore and compact
    upgrade.py       upgrade: shows, holds and finalizes the cluster version
    check.py         check: looks for corrupt data
    recover.py       recover: restarts ranges that have lost their quorum
    cert.py          cert: creates and shows TLS certificates
    auth.py          auth: manages users and roles
    sql.py           sql: runs the SQL shell
    bench.py         bench and demo: run the benchmark program and the demo
    support/         code that the commands share

To add the command NAME, define `NAME_command` in one of these modules and list it in `COMMANDS`. A module is imported
only when one of its commands is used. This keeps `--help` and `status` fast: trio alone would take about a quarter of
their start-up time.

The exit status is 0 for success, 1 for a failure, 2 for wrong usage, 3 if a change was not confirmed, and 130
after Ctrl-C. `lock` and `elect` pass on the status of their command.
"""

import os
import sys
from io import TextIOWrapper

import click

from argosy.cli.support.group import CliGroup

# The sections of `argosy --help`. Each command has its module in this package, and its summary.
COMMANDS = {
    "Everyday commands": {
        "dev": ("dev.command", "Run a local cluster in this terminal."),
        "sql": ("sql", "Run SQL interactively or from scripts."),
        "get": ("keys", "Print the value of a key."),
        "put": ("keys", "Set a key to a value."),
        "delete": ("keys", "Delete a key, or all keys with a prefix."),
        "scan": ("keys", "List keys and values in key order."),
        "status": ("status", "Show whether the cluster is healthy."),
    },
    "More commands for keys": {
        "mappings": ("keys", "List the mappings of the Python API, or the items of one."),
        "watch": ("keys", "Print the changes of a key, span or table as they happen."),
        "add": ("keys", "Add to a counter."),
        "ttl": ("keys", "Print, set or remove the time that a key has left."),
        "outcome": ("keys", "Find out whether a write that timed out was applied."),
    },
    "Coordination": {
        "lock": ("locks", "Run a command while holding a lock."),
        "elect": ("locks", "Campaign in an election, or show its leader."),
        "leases": ("leases", "List leases, show the keys of one, or revoke it."),
        "queues": ("queues", "List work queues, show their items, or requeue dead letters."),
        "services": ("services", "List the registered instances of services."),
    },
    "Nodes and sessions": {
        "start": ("start", "Run a node until SIGINT or SIGTERM."),
        "init": ("init", "Create the cluster for nodes started with --join."),
        "nodes": ("status", "List the nodes."),
        "activity": ("activity", "Show or stop SQL sessions, and show the costliest statements."),
        "drain": ("decommission", "Move all leaders off a node, for maintenance."),
        "undrain": ("decommission", "End the drain of a node."),
        "decommission": ("decommission", "Move all replicas off a node and remove it permanently."),
        "recommission": ("decommission", "Cancel the decommissioning of a node."),
        "upgrade": ("upgrade", "Show, hold or finalize the cluster version."),
    },
    "Ranges and their placement": {
        "ranges": ("ranges", "List the ranges."),
        "split": ("ranges", "Split a range at a key."),
        "merge": ("ranges", "Merge a range into its left neighbor."),
        "move": ("ranges", "Move a range's leader or one of its replicas to a node."),
        "placement": ("placement", "Say where a prefix, mapping, database or table is stored."),
        "rules": ("ranges", "Show or change the cluster-wide settings."),
    },
    "Backups and repair": {
        "backup": ("backup", "Write, list or verify backups."),
        "restore": ("backup", "Restore a backup, or one table, database or key prefix."),
        "check": ("check", "Look for corrupt data."),
        "compact": ("backup", "Return the free space in a data directory to the file system."),
        "recover": ("recover", "Recover from a permanently lost quorum."),
    },
    "Security": {
        "cert": ("cert", "Create, renew and show TLS certificates."),
        "auth": ("auth", "Manage users and roles, and enable access control."),
    },
    "Demo and benchmarks": {
        "demo": ("bench", "Watch a cluster lose a node under load."),
        "bench": ("bench", "Run benchmarks on this machine."),
    },
}


@click.group(cls=CliGroup, sections=COMMANDS, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(package_name="argosy")
def main() -> None:
    """Run and manage Argosy, a distributed, transactional, ordered key-value database.

    \b
    Run a local cluster of three nodes:
      argosy dev

    \b
    Use it from another terminal:
      argosy put greeting hello
      argosy get greeting
      argosy sql
      argosy status
    """
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:  # The stream was closed before the program started.
            setattr(sys, name, open(os.devnull, mode, encoding="utf-8"))  # noqa: SIM115  (stays open until exit)
    if isinstance(sys.stdout, TextIOWrapper):
        # Escape characters that the output encoding lacks, instead of failing.
        sys.stdout.reconfigure(errors="backslashreplace")
