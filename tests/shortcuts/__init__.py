"""Switches and audits for every cache, fast path and alternative that only saves time (docs/internals/shortcuts.md).

entries/      the list of shortcuts
hooks.py      the definition of an entry, and the usual kinds of switches and audits
patching.py   the replacement of the product's functions, conditions and constants
sameness.py   the comparison of a cached object with a fresh one
selection.py  the shortcuts that a run turns off, in this process or in child processes
"""
