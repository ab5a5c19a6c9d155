"""Stored definitions as PostgreSQL writes them. Clients parse and compare these texts.

fragments    printed expressions, and the rules for their parentheses
expressions  expressions of either dialect, with the implicit casts that PostgreSQL shows
definitions  defaults, constraints, indexes and views
"""
