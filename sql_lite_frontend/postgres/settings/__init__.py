"""The settings of PostgreSQL connections.

definitions.py  their names, defaults and accepted values, and the options of the startup packet
descriptions.py their types, units and descriptions in pg_settings
generation.py   the values in effect, and the facts that follow from them
formats.py      the text formats that IntervalStyle, extra_float_digits and bytea_output select
"""
