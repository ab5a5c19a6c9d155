"""Rolling upgrades from a real earlier release to this source tree: `python -m tests.upgrade --help`.

- `releases` installs the earlier release from git history.
- `orders` has the steps of docs/guide/upgrades.md, in each order that it allows.
- `commands` runs every command of a release against a cluster.
- `load` starts the processes of `clients`, detects their stalls and checks their history.
- `stacks` saves the stacks of all processes after a failure, through the handler in `site`.
"""
