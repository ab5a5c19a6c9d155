"""The option `--memory`, and its default."""

import re
from collections.abc import Callable, Collection

import click

from argosy.cli.support.options import ByteSize
from argosy.runtime.memory.budget import CGROUP_SHARE, MIB, MemoryBudget, divide_budget
from argosy.runtime.memory.limits import cgroup_limit, machine_memory

_PERCENTAGE = re.compile(r"(\d{1,3}(?:\.\d{1,9})?) ?%", re.ASCII)


def parse_size(text: str) -> int:
    """Return the bytes of a size such as 512M, 1.5GiB or 50%. Raises `BadParameter`."""
    if (match := _PERCENTAGE.fullmatch(text.strip())) and float(match[1]) <= 100:
        return int(float(match[1]) / 100 * (cgroup_limit() or machine_memory()))
    try:
        return ByteSize().convert(text, None, None)
    except click.BadParameter:
        message = f"{text[:40]!r} is not a size; use for example 512M, 4G or 50%"
        raise click.BadParameter(message, param_hint="--memory") from None


def choose_budget(
    text: str | None, cores: int, protocols: Collection[str], warn: Callable[[str], object]
) -> MemoryBudget | None:
    """Return the budget of the option or of the control group, or None without either. Raises `BadParameter`.

    A control group that is too small causes only a warning, because a light load needs far less than the minimum.
    """
    limit = cgroup_limit()
    if text is None and limit is None:
        return None
    budget = divide_budget(int(CGROUP_SHARE * (limit or 0)) if text is None else parse_size(text), cores, protocols)
    needs = f"a node with these options needs at least {budget.least // MIB}M"
    if text is not None and budget.total < budget.least:
        raise click.BadParameter(
            f"{text} is too small: {needs}; give it more, or use fewer cores or gateways", param_hint="--memory"
        )
    if limit is not None and limit < max(budget.total, budget.least):
        excess = needs if text is None else f"--memory is {budget.total // MIB}M"
        warn(f"the control group's memory limit is {limit // MIB}M, but {excess}; it may be killed under load")
    return budget
