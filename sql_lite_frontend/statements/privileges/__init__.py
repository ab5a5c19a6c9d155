"""Roles, owners and grants. docs/internals/sql.md#privileges has the rules.

objects.py   the records that follow from descriptors, and the first ones of a database
tracking.py  the privileges that a schema change needs, and the records that it changes
users.py     the users that statements name, and the edits of them that wait for the commit
roles.py     CREATE, ALTER and DROP ROLE, and memberships
acl.py       the changes of a list of privileges
grants.py    GRANT, REVOKE and ALTER DEFAULT PRIVILEGES
owners.py    OWNER TO, the owners of new databases, REASSIGN OWNED and DROP OWNED
"""
