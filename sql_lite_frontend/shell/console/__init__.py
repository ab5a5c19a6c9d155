"""The shell's text input and output. This package imports nothing from the rest of the shell.

splitter.py   splits input into statements and commands
arguments.py  parses the arguments of commands
formats.py    the output formats of results
errors.py     `ShellError`, and the formatting of errors
pager.py      `Screen`, which writes to a terminal, a pager or a pipe
progress.py   progress bars
"""
