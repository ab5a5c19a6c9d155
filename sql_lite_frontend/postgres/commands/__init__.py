"""The statements that a session executes itself, and the hand-over of all others to the engine.

handlers.py         the handler of each kind of statement
databases.py        CREATE DATABASE and DROP DATABASE
explain.py          the result of EXPLAIN, as text or as JSON
"""
