"""Switches and audits for every cache, fast path and alternative that only saves time (docs/internals/testing.md).

entries/       the list of shortcuts
exemptions.py  the things that look like caches, but need no entry
sizes.toml     the list of sizes at which behaviour changes
hooks.py       the definition of an entry, and the usual kinds of switches and audits
patching.py    the replacement of the product's functions, conditions and constants
sameness.py    the comparison of a cached object with a fresh one
selection.py   the shortcuts that a run turns off, in this process or in child processes
variation.py   a selection together with tiny limits
workloads/     the work that each shortcut serves
measuring.py   the share of that work which it saves
"""
