"""The built-in types. sql_lite_frontend/base/datatypes/registry.py lists those that have a name."""
