"""The parts from which each benchmark builds its command and its section of the report.

- `options`: the shared options, and their checks.
- `output`: progress, result rows and plots.
- `section`: the description of a section, and the shared columns.
"""
