"""The long checks and the measurements of a release: `make release-check` and `make release-figures`.

- `steps`: the lists of checks and of measurements.
- `journal`: the recorded results, from which an interrupted run resumes.
- `install`: the check that Argosy works when it is installed from a wheel or a git URL.
- `compare`: the headline benchmarks of this tree against those of the last release.
"""
