"""The command line of the fuzzer. It exits with 1 if a case fails, and with 130 on Ctrl-C."""

import random
import sys

import click

from tests.fuzz import runner
from tests.fuzz.targets import TARGETS

CASES = 20_000
# Each target takes about the same time.
CASES_OF = {
    **dict.fromkeys(("plain-values", "mvcc-keys"), 80_000),
    **dict.fromkeys(("sql-rows", "postgres-sql", "postgres-values", "etcd-messages"), 5_000),
    **dict.fromkeys(("lmdb-bit-flips", "lmdb-garbage", "grpc-connections", "json-connections"), 1_500),
    "wal-file": 200,
    "lmdb-histories": 50,
}


@click.command(context_settings={"help_option_names": ["-h", "--help"], "show_default": True})
@click.option("--seed", type=click.IntRange(0), help="Begin with this case. By default it is random.")
@click.option("--target", "names", multiple=True, type=click.Choice(list(TARGETS)), help="Run only this; repeatable.")
@click.option("--cases", type=click.IntRange(1), help="Run this many cases of each target, instead of its default.")
def main(seed: int | None, names: tuple[str, ...], cases: int | None) -> None:
    """Feed valid and damaged input to Argosy's decoders."""
    seed = random.randrange(10**9) if seed is None else seed
    names = names or tuple(TARGETS)
    click.echo(f"seed {seed}")
    try:
        failed = [name for name in names if not _run_target(name, seed, cases or CASES_OF.get(name, CASES))]
    except KeyboardInterrupt:
        sys.exit(130)
    click.echo(f"failed: {', '.join(failed)}" if failed else "no case failed")
    sys.exit(1 if failed else 0)


def _run_target(name: str, seed: int, cases: int) -> bool:
    result = runner.run(TARGETS[name], seed, cases, progress=lambda count: click.echo(f"{name}: {count:,} cases ..."))
    click.echo(f"{name}: {result.passed:,} cases passed")
    if result.failure:
        click.echo(f"{name}: the next case {result.failure}. Replay it with:")
        click.echo(f"  python -m tests.fuzz --target {name} --seed {seed + result.passed} --cases 1")
    return not result.failure


if __name__ == "__main__":
    main()
