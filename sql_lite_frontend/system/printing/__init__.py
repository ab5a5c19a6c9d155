"""Stored definitions as PostgreSQL writes them. Clients parse and compare these texts.

fragments    printed expressions, and the rules for their parentheses
expressions  expressions of either dialect, with the implicit casts that PostgreSQL shows
portable     expressions of Argosy's dialect with PostgreSQL's functions, for dumps
definitions  defaults, constraints, indexes and views
"""
