"""Helpers that parse the standard error output of `.import`."""


def import_succeeded(stderr):
    """Return whether every row was imported."""
    return stderr.startswith("ok ")


def rejected_lines(stderr):
    """Return the line numbers of the rejected rows."""
    return [int(line.split(":")[1]) for line in stderr.splitlines() if ": rejected: " in line]
