"""Benchmark results. A result is a JSON object, called a row, whose keys stay compatible with old result files.

- `statistics`: summaries of runs, and ratios between two systems.
- `intervals`: the confidence interval of a ratio.
- `environment`: the row that records versions, machine and parameters.
- `compare`: the comparison of two result files.
- `console`: the output of results and progress.
- `tables`: the form of results on a terminal.
- `errors`: the exception for an invalid measurement.
"""
