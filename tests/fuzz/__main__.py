"""The command line of the fuzzer. It exits with 1 if a case fails, and with 130 on Ctrl-C."""

import random
import sys

import click

from tests.fuzz import runner
from tests.fuzz.targets import TARGETS


@click.command(context_settings={"help_option_names": ["-h", "--help"], "show_default": True})
@click.option("--seconds", default=120.0, type=click.FloatRange(0), help="Run this long, divided among the targets.")
@click.option("--seed", type=click.IntRange(0), help="Begin with this case. By default it is random.")
@click.option("--target", "names", multiple=True, type=click.Choice(list(TARGETS)), help="Run only this; repeatable.")
@click.option("--cases", type=click.IntRange(1), help="Run this many cases of each target, and ignore --seconds.")
def main(seconds: float, seed: int | None, names: tuple[str, ...], cases: int | None) -> None:
    """Feed valid and damaged input to Argosy's decoders."""
    seed = random.randrange(10**9) if seed is None else seed
    names = names or tuple(TARGETS)
    limit = {"cases": cases} if cases else {"seconds": seconds / len(names)}
    click.echo(f"seed {seed}")
    try:
        failed = [name for name in names if not _run_target(name, seed, limit)]
    except KeyboardInterrupt:
        sys.exit(130)
    click.echo(f"failed: {', '.join(failed)}" if failed else "no case failed")
    sys.exit(1 if failed else 0)


def _run_target(name: str, seed: int, limit: dict[str, float]) -> bool:
    result = runner.run(TARGETS[name], seed, progress=lambda count: click.echo(f"{name}: {count:,} cases ..."), **limit)
    click.echo(f"{name}: {result.passed:,} cases passed")
    if result.failure:
        click.echo(f"{name}: the next case {result.failure}. Replay it with:")
        click.echo(f"  python -m tests.fuzz --target {name} --seed {seed + result.passed} --cases 1")
    return not result.failure


if __name__ == "__main__":
    main()
