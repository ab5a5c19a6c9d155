"""Stored code, step 3 of 4: the binding of calls to stored functions, and of the variables in their bodies.

functions.py    the functions of a catalog version with their types, and the lookup of a type by its text
calls.py        the choice among overloads, and the binding of calls
variables.py    the variables in a function's statements, and the conversions of assignments
"""
