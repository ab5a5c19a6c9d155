"""Forced restarts: the generated statements must answer alike when they start again at every point where they wait.

forcing.py     the restarts
comparison.py  the runs with and without them, and the state of a session
sessions.py    statements that change the state of their session
"""
