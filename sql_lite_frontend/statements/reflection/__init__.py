"""Descriptions of the schema, for SHOW, the shell, dumps and drivers.

objects.py      reading all tables, views and sequences
definitions.py  the statements that create them
documents.py    their JSON documents, which SHOW CATALOG returns
"""
