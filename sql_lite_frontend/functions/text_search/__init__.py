"""Full-text search. Its types are in sql_lite_frontend/base/datatypes/text_search/.

Indexes store lexemes, and every client computes them for itself. The first three modules are therefore part of the
stored format: their results must not depend on the release, on Python's version or on the installed packages.

characters.py     the classes of characters
tokens.py         the division of a text into words, numbers, addresses and markup
dictionaries.py   the lexemes of tokens: lower case, stop words and stems
matching.py       the evaluation of a query
ranking.py        `ts_rank` and `ts_rank_cd`
headlines.py      `ts_headline`
functions.py      the entries of all functions and operators, the small ones themselves, and the query parsers
"""
