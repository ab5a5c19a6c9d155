"""Project conventions that ruff, mypy and import-linter do not check.

The checks cover function length, which modules may import which libraries, dead code, references in prose, tests that
sleep, and caches that the tests do not vary. Each takes the project's root and returns a list of findings as
`path:line: text`. `python -m tests.tidy` runs them all.
"""
