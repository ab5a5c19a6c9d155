"""`argosy bench suite`: runs the main benchmarks within a time limit and writes an HTML report.

- `commands`: `suite`, `report` and `compare`.
- `sections`: the order of the sections, which the benchmarks define.
- `suite`: the run of all sections, and the result file.
- `single`: the sections for the results of single benchmarks.
- `html`: the report page.
"""
