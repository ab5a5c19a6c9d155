"""The annotations for SQL values at run time.

The plan knows the SQL type of each value, and mypy cannot. sql_lite_frontend/base/values.py lists the Python types.
"""

from typing import Any, TypeAlias

Value: TypeAlias = Any
Row = tuple[Value, ...]
Rows = list[Row]
