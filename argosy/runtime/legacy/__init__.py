"""Startup checks for the data directories of old releases.

- `full_stop`: the check that no old node still runs when a directory is raised to the floor.
"""
