"""Stored code, step 1 of 4: the parser for DO blocks and the bodies of functions.

libpg_query's own parser for PL/pgSQL cannot tell rows from scalars without a catalog, and drops parts of statements.
The control structures are therefore read here, and only the SQL inside them goes to the library.

reader.py    the tokens, the variables in scope, and the SQL between keywords
blocks.py    blocks, conditions, loops and the other steps, and the entry points
"""
