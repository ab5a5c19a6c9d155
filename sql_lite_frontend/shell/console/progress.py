"""Progress bars for long commands. A bar is shown only if standard error is a terminal."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager

lazy from rich.console import Console
lazy from rich.progress import BarColumn, Progress, TaskProgressColumn, TextColumn, TimeRemainingColumn

from argosy.node.base.terminal import escape_control_chars
from argosy.sql.shell.console.formats import format_row_count
from argosy.sql.shell.console.pager import Screen


class ProgressBar:
    """The progress bar and messages of a running command, both on standard error."""

    def __init__(self, screen: Screen, progress: "Progress | None") -> None:
        self._screen = screen
        self._progress = progress  # It has one task.

    def update(self, done: int, label: str) -> None:
        """Set the amount of completed work, and the label beside the bar."""
        if self._progress is not None:
            self._progress.update(self._progress.task_ids[0], completed=done, what=label)

    def log(self, line: str) -> None:
        """Print a permanent line above the bar."""
        if self._progress is None:
            self._screen.write_error(escape_control_chars(line) + "\n")
        else:
            self._progress.console.print(escape_control_chars(line), markup=False, emoji=False, soft_wrap=True)


@contextmanager
def progress_bar(screen: Screen, title: str, total: int | None) -> Iterator[ProgressBar]:
    """Show a progress bar for the duration of the block. `total` is None if the amount of work is unknown."""
    if not screen.err.isatty():
        yield ProgressBar(screen, None)
        return
    estimates = (TaskProgressColumn(), TimeRemainingColumn()) if total else ()
    columns = (TextColumn("{task.description}"), BarColumn(), TextColumn("{task.fields[what]}"), *estimates)
    with Progress(*columns, console=Console(file=screen.err, highlight=False), transient=True) as progress:
        progress.add_task(title, total=total, what="")
        yield ProgressBar(screen, progress)


@contextmanager
def lazy_progress(screen: Screen, title: str) -> Iterator[Callable[[int, int | None], None]]:
    """Yield a progress callback for a session. A bar appears at its first call and stays until the block ends."""
    with ExitStack() as stack:
        active_bar: ProgressBar | None = None

        def on_progress(done: int, total: int | None) -> None:
            nonlocal active_bar
            if active_bar is None:
                active_bar = stack.enter_context(progress_bar(screen, title, total))
            active_bar.update(done, format_row_count(done))

        yield on_progress
