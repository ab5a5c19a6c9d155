"""The check that ends each part of a lesson."""


def claim(statement: str, holds: bool) -> None:
    """Print a statement that the run has shown to be true, or exit with status 1 if it has not."""
    if not holds:
        raise SystemExit(f"FAILED: {statement}")
    print(f"Checked: {statement}\n")
