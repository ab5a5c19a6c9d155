"""Detection of exported text that a spreadsheet would run as a formula, and the protection against it."""

import re
from collections.abc import Sequence

from argosy.sql.base.rows import Row, Value
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.transfer.batch import show

# Some spreadsheets trim a cell before they look at its first character.
FORMULA_START = re.compile(r"[\t\r]|\s*[=+\-@]")
HARMLESS = re.compile(r"[+-](?:[0-9]+(?:\.[0-9]+)?)?")  # A spreadsheet has nothing to run in a sign or a number.
TEXT_PREFIX = "'"  # Quoting does not help, because a spreadsheet removes the quotes first.


def refuse_formulas(row: Sequence[Value]) -> Row:
    """Return the row or header unchanged. Raises `ShellError` if a spreadsheet would run a part of it."""
    for each in row:
        if type(each) is str and FORMULA_START.match(each) and not HARMLESS.fullmatch(each):
            raise ShellError(
                f"a spreadsheet could run the text {show(each)} as a formula; nothing was exported",
                f"use .export GUARD FORMULAS FILE … to put {TEXT_PREFIX} before such text, or .export EXACT FILE … "
                "to write it unchanged for another program",
            )
    return tuple(row)


class FormulaGuard:
    """A counter of the cells that look like formulas. If `enabled`, it also puts an apostrophe before each one."""

    def __init__(self, enabled: bool) -> None:
        self.enabled = enabled
        self.count = 0

    def check_row(self, row: Sequence[Value]) -> Row:
        """Return the row or header to write. Only text is affected, so a negative number stays a number."""
        return tuple([self._guard(each) if type(each) is str and FORMULA_START.match(each) else each for each in row])

    def _guard(self, text: str) -> str:
        self.count += 1
        return TEXT_PREFIX + text if self.enabled else text

    def message(self) -> str:
        """Return the line that tells the user about these cells, or an empty string if there were none."""
        if not self.count:
            return ""
        cells = f"{self.count:,} text cell{'' if self.count == 1 else 's'}"
        if self.enabled:
            return f"GUARD FORMULAS changed {cells} by adding a leading {TEXT_PREFIX}, which .import does not remove.\n"
        return (
            f"Warning: a spreadsheet could run {cells} in this file as a formula. "
            "To prevent that, use .export GUARD FORMULAS FILE …\n"
        )
