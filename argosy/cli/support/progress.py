"""Progress of work that has several stages, on standard error."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from rich.console import Console
from rich.progress import BarColumn, Progress, TextColumn, TimeElapsedColumn

from argosy.node.base.clock import Clock

LINE_INTERVAL_SECONDS = 5.0


@contextmanager
def stage_progress(format_amount: Callable[[int], str]) -> Iterator[Callable[[str, int, int], None]]:
    """Yield a function of the stage, the amount done, and the total or 0.

    A terminal shows a bar. Anything else gets a line every few seconds, so that a short run prints nothing.
    """
    console, clock = Console(stderr=True, highlight=False), Clock()
    columns = TextColumn("{task.description}"), BarColumn(), TimeElapsedColumn()
    line_at = clock.now() + LINE_INTERVAL_SECONDS
    with Progress(*columns, console=console, transient=True, disable=not console.is_terminal) as bar:
        task = bar.add_task("starting", total=None)

        def report(stage: str, done: int, total: int) -> None:
            nonlocal line_at
            amount = f"{format_amount(done)} of {format_amount(total)}" if total else format_amount(done)
            text = f"{stage}: {amount}" if done else stage
            bar.update(task, description=text, completed=done, total=total + 1 if total else None)
            if not console.is_terminal and clock.now() >= line_at:
                line_at = clock.now() + LINE_INTERVAL_SECONDS
                console.print(text)

        yield report
