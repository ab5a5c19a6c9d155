"""The output of `argosy dev`: the connection instructions on standard output, and the logs on standard error."""

import json
import signal
import sys
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, TextIO

from argosy.cli.support.options import DEFAULT_ADDRESS
from argosy.cli.support.streams import flush
from argosy.node.base.terminal import escape_control_chars


def print_notice(*lines: str) -> None:
    """Print lines of the supervisor."""
    _write(sys.stdout, lines)


def print_log(number: int, record: dict[str, Any]) -> None:
    """Print one log record of a node, with the node's number as the prefix."""
    fields = dict(record)
    time_of_day = str(fields.pop("timestamp", ""))[11:19]
    words = [time_of_day, fields.pop("level", ""), fields.pop("event", "")]
    words += [f"{name}={value}" for name, value in fields.items()]
    _write(sys.stderr, [f"node {number} | {' '.join(str(word) for word in words if word)}"])


def parse_log_line(line: bytes) -> dict[str, Any]:
    """Parse a line of `argosy start --log-json`. Other output, such as an error, becomes the `event` of a record."""
    with suppress(ValueError):
        if isinstance(record := json.loads(line), dict):
            return record
    return {"event": line.decode("utf-8", "backslashreplace")}


def connection_lines(addresses: Sequence[str]) -> list[str]:
    """Return the instructions for connecting to the nodes."""
    joined = ",".join(addresses)
    option = "" if addresses[0] == DEFAULT_ADDRESS else f" --connect {addresses[0]}"
    return [
        f"  Keys     argosy put greeting hello{option}",
        f"           argosy get greeting{option}",
        f"  SQL      argosy sql{option}",
        f"  Status   argosy status{option}",
        f'  Python   with argosy.connect("{joined}") as db: ...',
        "",
        "To let every command reach any node that is running:",
        f"  export ARGOSY_ADDRESS={joined}",
    ]


def console_lines(addresses: Sequence[str]) -> list[str]:
    """Return where the gateways at these addresses serve the console, or how to get it if there are none."""
    if not addresses:
        return ["For the web console and metrics, run pip install '.[http]' in a clone of Argosy."]
    first, *others = (f"http://{each}/" for each in addresses)
    return [f"Console: {first}" + (f" (also at {', '.join(others)})" if others else ""), f"Metrics: {first}metrics"]


def postgres_lines(addresses: Sequence[str]) -> list[str]:
    """Return the URL of the PostgreSQL gateways at these addresses, or how to get them if there are none."""
    if not addresses:
        return ["For PostgreSQL clients, run pip install '.[postgres]' in a clone of Argosy."]
    first, *others = addresses
    return [f"psql:    psql postgresql://argosy@{first}/argosy" + (f" (also at {', '.join(others)})" if others else "")]


def etcd_lines(addresses: Sequence[str]) -> list[str]:
    """Return how to reach the etcd gateways at these addresses, if there are any."""
    return [f"etcd:    etcdctl --endpoints {','.join(addresses)} member list"] if addresses else []


def format_exit(status: int) -> str:
    """Describe how a process ended, given its `returncode`."""
    if status >= 0:
        return f"exited with status {status}"
    return f"was killed by {next((each.name for each in signal.Signals if each == -status), f'signal {-status}')}"


def _write(stream: TextIO, lines: Sequence[str]) -> None:
    """Write lines at once. The cluster keeps running if the reader has gone away."""
    with suppress(OSError):
        stream.write("".join(f"{escape_control_chars(line)}\n" for line in lines))
    flush(stream)
