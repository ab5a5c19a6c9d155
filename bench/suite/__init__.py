"""`argosy bench suite`: runs the main benchmarks within a time limit and writes an HTML report.

- `sections`: the table of benchmarks, with the text and columns of each report section.
- `suite`: the run of all sections, and the result file.
- `plots`: the report's plots.
- `html`: the report page.
"""
