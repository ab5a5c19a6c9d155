"""Foreign keys. The table that declares one is the *child*, and the table that it references is the *parent*.

links.py        resolution of a foreign key against its parent, and the lookups on both sides
uniqueness.py   deferrable UNIQUE constraints, whose checks can wait for the commit too
enforcement.py  the checks that follow a statement's writes, and deferred checks

A new child reads its parent, and the removal of a parent reads the span of its children. If both happen at once, each
transaction has read what the other writes, so one of them aborts. READ COMMITTED locks the parent instead (rule N7).
"""
