"""Unpublished storage, which lets one transaction write a table or an index of any size.

Storage is *unpublished* while only an uncommitted descriptor points to it. No other transaction can read it, so its
rows need not be committed together with the descriptor. They are written in batches, by transactions of their own, and
the commit of the descriptor publishes them all at once. docs/internals/sql.md#schema-changes gives the argument.

    storage.py      the unpublished storage of one transaction, and its savepoints
    buffer.py       the writes that are still in memory
    spilling.py     writing them to the cluster, and undoing that after a rollback to a savepoint
    leases.py       the records by which storage is reclaimed if it is never published
    placement.py    the wait until the storage lies where a placement rule requires
    splits.py       the kept splits that the storage takes over from the one that it replaces
"""
