# Development commands; `make help` lists them. `check` never modifies the source tree, but `fix` may.
# Every target works in a fresh clone. It installs the extras that it needs into .venv, at the versions in $(LOCK).

PYTHON ?= python3
VENV ?= .venv
BIN := $(VENV)/bin
LOCK := .ci/constraints.txt
WITH := $(VENV)/.with
# Automatic loading would make pytest rewrite the assertions of the whole source, because that contains a plugin.
PYTEST := -m pytest --disable-plugin-autoload -p xdist -p pytest_trio.plugin -p hypothesispytest -p argosy.plugin
SOURCES := argosy bench sql_lite_frontend txn ranges node examples

.PHONY: help demo test test-all check fix docs bench wheel lock release-check release-figures clean
.PHONY: check-format check-lint check-types check-layers check-tidy ci-collect ci-sharded ci-compiled
.DEFAULT_GOAL := help

help:
	@echo "make help             List these targets."
	@echo "make demo             Load three nodes, kill one, replace it and verify the data (under 2 minutes)."
	@echo "make test             Run the quick tests (about 3 minutes). TESTS=path runs that path's tests instead."
	@echo "make test-all         Run the quick and the extended tests (about 17 minutes)."
	@echo "make check            Check formatting, lint, types, import layers and tidiness. Changes nothing."
	@echo "make fix              Format the code and apply automatic lint fixes."
	@echo "make docs             Build the manual as a searchable site in build/site. Broken links fail the build."
	@echo "make bench            Run the benchmarks for 10 minutes and write bench-report/report.html."
	@echo "make wheel            Build a faster, compiled Argosy in dist/. Needs a C compiler. Option: OPTIMIZE=0 to 3."
	@echo "make lock             Update the locked versions after a change to pyproject.toml. UPGRADE=1 takes the newest."
	@echo "make release-check    Run or resume the long checks. ONLY=soak,chaos runs those, and FULL=1 adds the longest."
	@echo "make release-figures  Take or resume the measurements, and write them into the manual (about 50 minutes)."
	@echo "make clean            Remove the virtual environment, the build output and the caches."

$(BIN)/python:
	$(PYTHON) -m venv $(VENV)

# $(WITH)-demo stands for an environment with the extra `demo`.
$(WITH)-%: pyproject.toml $(LOCK) | $(BIN)/python
	$(BIN)/python -m pip install --quiet --disable-pip-version-check --constraint $(LOCK) --editable '.[$*]'
	@touch $@

# One file covers all extras. Its versions stay while pyproject.toml allows them.
lock: | $(BIN)/python
	$(BIN)/python -m pip install --quiet --disable-pip-version-check uv
	$(BIN)/uv pip compile --quiet pyproject.toml --all-extras --universal --python-version 3.15 --no-annotate \
		--custom-compile-command 'make lock' --output-file $(LOCK) $(if $(UPGRADE),--upgrade)

demo: $(WITH)-demo
	$(BIN)/python -m argosy.bench.demo

docs: $(WITH)-docs
	$(BIN)/python -m sphinx --quiet --fresh-env --fail-on-warning --conf-dir docs . build/site
	@echo "Open build/site/docs/index.html"

# Three workers suit two cores, because some tests mostly wait for node processes while others are CPU-bound.
RUN_TESTS := $(BIN)/python $(PYTEST) --numprocesses 3 --dist worksteal
RUN_ALL := $(RUN_TESTS) --tier quick --tier extended

test: $(WITH)-test
	$(if $(TESTS),$(RUN_ALL) $(TESTS),$(RUN_TESTS) --tier quick --durations 10)
	@echo "Run make test-all for the extended tier too."

test-all: $(WITH)-test
	$(RUN_ALL) --durations 10 $(TESTS)

# `make -k check` continues after a check fails.
CHECKS := format lint types layers tidy
check: $(CHECKS:%=check-%)

check-format: $(WITH)-check
	$(BIN)/ruff format --check --no-cache $(SOURCES) tests
check-lint: $(WITH)-check
	$(BIN)/ruff check --no-cache $(SOURCES) tests
check-types: $(WITH)-check
	$(BIN)/mypy --strict --cache-dir $(VENV)/mypy
	$(BIN)/mypy --strict --cache-dir $(VENV)/mypy --explicit-package-bases examples
check-layers: $(WITH)-check
	$(BIN)/lint-imports --no-cache
check-tidy: $(WITH)-check
	$(BIN)/python -B -m tests.tidy

fix: $(WITH)-check
	$(BIN)/ruff format --no-cache $(SOURCES) tests
	$(BIN)/ruff check --no-cache --fix $(SOURCES) tests

# OUTPUT=directory replaces bench-report. After Ctrl-C, the report covers the finished measurements.
bench: $(WITH)-bench
	$(BIN)/python -m argosy.bench suite $(if $(OUTPUT),--output $(OUTPUT))

# build/ is removed first, or stale files would be included. The environment already has the build's requirements.
wheel: $(WITH)-compile
	rm -rf build dist
	$(BIN)/python -m pip wheel --quiet --disable-pip-version-check --no-deps --no-build-isolation --wheel-dir dist \
		--config-settings compile=yes $(if $(OPTIMIZE),--config-settings optimize=$(OPTIMIZE)) .
	@ls dist/*.whl

# The next three targets are parts of .ci/run.
# This one fills the caches of bytecode and of Hypothesis, which each worker would otherwise fill at the same time.
# The run of the tests reports any error.
ci-collect: $(WITH)-test
	$(BIN)/python $(PYTEST) --collect-only >/dev/null || true

# The commit chooses the share, so a second run of it tests the same.
ci-sharded: $(WITH)-test
	$(BIN)/python $(PYTEST) --sharded-share $(shell git rev-parse --verify --quiet HEAD | cksum | cut -d ' ' -f 1)

# This builds in a copy of the source, so that it can run beside the other tests.
ci-compiled: $(WITH)-test
	directory=$$(mktemp -d) && trap 'rm -rf "$$directory"' EXIT && mkdir "$$directory/source" && \
		tar -cf - --exclude __pycache__ $(SOURCES) pyproject.toml README.md LICENSE | tar -xf - -C "$$directory/source" && \
		tar -cf - --exclude __pycache__ tests pyproject.toml | tar -xf - -C "$$directory" && \
		$(BIN)/python -m pip install --quiet --disable-pip-version-check --no-deps --no-build-isolation --target "$$directory" \
			--no-compile --config-settings compile=yes --config-settings optimize=0 "$$directory/source" && \
		cd "$$directory" && export PYTHONPATH="$$directory" && \
		$(abspath $(BIN))/python -c 'from argosy.bench.results.environment import IS_COMPILED; assert IS_COMPILED' && \
		$(abspath $(BIN))/python -m pytest tests/live/test_checked_workloads.py

# These record each result in release-report/, and skip the steps that have passed. ONLY=soak,fuzz repeats those.
# Steps run side by side, so none of them may install into the environment.
release-check: $(WITH)-test $(WITH)-check $(WITH)-docs
	$(BIN)/python -m tests.release $(if $(FULL),full,check) $(if $(ONLY),--only '$(ONLY)')

release-figures: $(WITH)-test
	$(BIN)/python -m tests.release figures $(if $(ONLY),--only '$(ONLY)')
	$(BIN)/python -m tests.docs.figures

clean:
	rm -rf $(VENV) build dist *.egg-info .pytest_cache .hypothesis .ruff_cache .mypy_cache
