"""What `.import` has told on standard error."""


def import_succeeded(stderr):
    """Is all in?"""
    return stderr.startswith("ok ")


def rejected_lines(stderr):
    """The lines of refused rows."""
    return [int(line.split(":")[1]) for line in stderr.splitlines() if ": refused: " in line]
