"""The annotations for SQL values at run time.

The plan knows the SQL type of each value, and mypy cannot. Each module in sql_lite_frontend/base/datatypes/builtin/
names its Python types.
"""

from typing import Any

type Value = Any
Row = tuple[Value, ...]
Rows = list[Row]
