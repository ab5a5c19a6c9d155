"""`argosy bench suite`: runs the main benchmarks within a time limit and writes an HTML report.

- `section`: the description of one section.
- `sections`: all sections, with their benchmarks, text and columns.
- `suite`: the run of all sections, and the result file.
- `single`: the sections for the results of single benchmarks.
- `plots`: the report's plots.
- `html`: the report page.
"""
