"""The statements on indexes, views and comments, DROP and TRUNCATE, and what all schema changes share.

index_definition.py  the descriptor of a new index
key_forms.py    the choice of the key columns that are normalized
requirements.py  the cluster version that a descriptor needs
context.py      the state and the helpers that all of them share
storage.py      new storage for a table or an index, and filling it
spelling.py     names that are written in another case than they were defined in
source_text.py  replacing names in stored SQL text
literal_names.py  following a rename or a drop into the literals of defaults and views
clock_words.py  the literals such as 'now' in a definition
views.py        CREATE VIEW, and keeping the meaning of views when their tables change
writers.py      waiting for the open writers of a table
removal.py      DROP, TRUNCATE and the deletion of all rows
comments.py     COMMENT ON
"""
