"""Code that the commands share. Nothing here imports a command module.

group.py         the top-level click group: lazy loading and error reporting
options.py       shared option types and decorators
target.py        the cluster or data directory that a command works on
admin_client.py  admin requests to the placement driver
output.py        tables, counts and durations
progress.py      progress of long work
confirmation.py  the options and the question that follow a plan
notation.py      keys and values as text or hexadecimal
selection.py     the data and the range keys that a command names
mappings.py      the items of mappings as text
json_output.py   the `--json` serializers
upgrade_status.py  the state of an upgrade, as text and JSON
outage_status.py  the status of a cluster whose placement driver is down
history.py       the scheduler's recent changes, as text and JSON
give_up.py       `argosy recover give-up`, with its plan
loss_advice.py   the commands that bring back the data of the ranges that were given up
holds.py         the holders of garbage collection, as text and JSON
sql_check.py     the run and the output of `argosy check --sql`
supervised.py    a child command that runs while a lock is held
streams.py       closed or full output streams
cert_expiry.py   certificate expiry warnings
"""
