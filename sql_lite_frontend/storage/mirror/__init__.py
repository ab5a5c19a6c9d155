"""An engine's copy of the catalog, for searches by anything other than an object's stored name.

sections.py    the immutable copy of all descriptors of one kind, with its indexes
change_log.py  the keys in which the latest catalog versions differ
refresh.py     the update of a copy to another catalog version, and to a transaction's own writes

docs/internals/sql.md#schema-changes gives the rules.
"""
