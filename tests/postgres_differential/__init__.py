"""Runs random statements on Argosy and on a real PostgreSQL server, and compares the answers.

values.py       the types, their sample values, and statements with those as literals or parameters
expressions.py  typed expressions
queries.py      queries
scenario.py     one seed's schema, writes, transactions and schema changes
grammar.py      patterns of statements from a grammar
plan_choices.py narrow and large tables, correlated subqueries and guards
equal_values.py equal but distinguishable values, and types with modifiers
nodes.py        the limits, prices and shortcuts of each seed's node
idioms.py       the smaller features that applications rely on
user_types.py   composite types and domains
text_search.py  full-text search
schemas.py      schemas, search paths and temporary tables
comparison.py   the answers of both servers, and the documented differences between them
dumps.py        a round trip through pg_dump, with a command line of its own
money.py        calculations on amounts, whose texts must be equal, with a command line of its own
catalog/        every system table and function on one schema, with a command line of its own
histories/      write histories that combine all features, with a command line of its own
effects/        calls that write or fail, in every position of a statement, with a command line of its own
locks/          histories of concurrent connections, with a command line of its own
restarts/       the generated statements with and without forced restarts, with a command line of its own
"""
