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

.PHONY: help demo docs test test-all test-extended test-sharded test-store test-sql test-gateways test-long test-system test-upgrade stress soak explore fuzz chaos wheel compiled test-compiled test-compiled-short coverage test-sqlalchemy test-postgres test-restarts test-hosts test-apps check check-format check-lint check-types check-layers check-tidy fix bench bench-full figures mutants lock release-check release-figures clean
.DEFAULT_GOAL := help

help:
	@echo "Everyday targets:"
	@echo "  make demo           Load three nodes, kill one, replace it and verify the data (under 2 minutes)."
	@echo "  make test           Run the quick tests of every layer (about 4 minutes). TESTS=path runs that path's tests instead."
	@echo "  make check          Check formatting, lint, types, import layers and tidiness. Changes nothing."
	@echo "  make fix            Format the code and apply automatic lint fixes."
	@echo "  make docs           Build the manual as a searchable site in build/site. Broken links fail the build."
	@echo "  make bench          Run the benchmarks for 10 minutes and write bench-report/report.html."
	@echo
	@echo "More tests:"
	@echo "  make test-all       Run the quick and the extended tests (about 18 minutes). make test-extended runs only the latter."
	@echo "  make test-store     Run the tests of nodes, ranges and transactions. Likewise: test-sql, test-gateways."
	@echo "  make test-sharded   Repeat a share of the API and SQL tests on many ranges (20 seconds). Options: SHARE=, TESTS=path."
	@echo "  make test-long      Run what make test-all leaves out: further seeds and cases, and the slow tests (about 50 minutes)."
	@echo "  make coverage       Measure the lines and branches that make test-all reaches, into build/coverage. Option: TESTS=path."
	@echo "  make test-sqlalchemy  Run SQLAlchemy's test suite for dialects (1 minute). TESTS='-k JSON' runs a subset."
	@echo "  make test-postgres  Compare random SQL, writes and locks with PostgreSQL (20 minutes). Options: SEED=, COUNT=, DURATION=."
	@echo "  make test-restarts  Restart random SQL statements at each of their waits, and compare the results (6 minutes). Option: SEED=."
	@echo "  make test-apps      Install Django, dbt, Kubernetes and others, and check them on three nodes. ONLY=dbt runs one."
	@echo "  make test-hosts     Check the library under gevent, uWSGI, PyInstaller, -O and the lowest dependencies. ONLY=gevent runs one."
	@echo "  make test-compiled  Build the compiled version and run the real-process tests on it. TESTS='--tier extended' runs fewer."
	@echo "  make test-compiled-short  Build it without optimization, and run short workloads on a sharded cluster (4 minutes)."
	@echo
	@echo "Faults and scale:"
	@echo "  make soak           Simulate a new seed of each workload, and require every coverage probe. Options: RUNS=, SEED=."
	@echo "  make explore        Run or resume the schedules that depart from a calm run. Options: MINUTES=10, ONLY=locked, JOBS=."
	@echo "  make mutants        Check that the simulator finds injected bugs. PART=raft runs one list."
	@echo "  make fuzz           Feed damaged input to the decoders, and random requests to real nodes (3 minutes). SEED= repeats a run."
	@echo "  make chaos          Run real nodes under each kind of fault (about 7 minutes). Options: SEED=, FAULTS=, COUNT=10."
	@echo "  make chaos FAULTS=etcd  Check histories through the etcd gateways under kills. Options: SEED=, KILLS=20."
	@echo "  make stress         Check answers, time and memory at a million rows and 100 connections (about an hour)."
	@echo "  make test-system    Check loads, schema changes and restores on real nodes against a model. Options: SEED=, DURATION=300."
	@echo "  make test-upgrade   Upgrade real clusters from the last release under load, with rollbacks. Options: FROM=commit, ORDER=."
	@echo
	@echo "Builds and releases:"
	@echo "  make wheel          Build a faster, compiled Argosy as a wheel in dist/. Needs a C compiler. Option: OPTIMIZE=0 to 3."
	@echo "  make compiled       Build that wheel and unpack it into build/compiled, for the benchmarks."
	@echo "  make bench-full     Run the same benchmarks and the long ones (about 90 minutes)."
	@echo "  make release-check  Run all long checks, or resume them, and print one table. Options: ONLY=soak, FULL=1."
	@echo "  make release-figures  Take all measurements of the manual, or resume them (about 4.5 hours)."
	@echo "  make figures        Rewrite the tables and plots of the manual from those results. PARTIAL=1 keeps missing ones."
	@echo "  make lock           Update the locked versions after a change to pyproject.toml. UPGRADE=1 takes the newest."
	@echo "  make clean          Remove the virtual environment, the build output and the caches."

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

test-extended: $(WITH)-test
	$(RUN_TESTS) --tier extended --durations 10 $(TESTS)

# Child processes are measured too. The report is written even if a test fails, as one that counts lines can under a tracer.
coverage: $(WITH)-test
	rm -rf build/coverage && mkdir -p build/coverage
	status=0; COVERAGE_FILE=$(abspath build/coverage/data) $(BIN)/coverage run $(PYTEST) --numprocesses 3 --dist worksteal \
		--tier quick --tier extended $(TESTS) || status=$$?; \
		$(BIN)/coverage combine --quiet && $(BIN)/coverage report --format total && $(BIN)/coverage html && exit $$status

# The commit chooses the share, so a second run of it tests the same.
SHARE ?= $(shell git rev-parse --verify --quiet HEAD | cksum | cut -d ' ' -f 1)
test-sharded: $(WITH)-test
	$(if $(TESTS),$(RUN_ALL) --sharded $(TESTS),$(BIN)/python $(PYTEST) --sharded-share $(SHARE))

test-long: $(WITH)-test
	$(RUN_TESTS) --tier long --durations 20 $(TESTS)

# Each of these tests a layer and its direct users. A change cannot affect the layers below its own.
test-store: $(WITH)-test
	$(RUN_ALL) tests/node tests/ranges tests/txn tests/simulator tests/compat tests/argosy/api tests/argosy/runtime tests/argosy/backup

test-sql: $(WITH)-test
	$(RUN_ALL) tests/sql tests/shortcuts tests/compat tests/argosy/backup tests/argosy/gateway/postgres tests/live/postgres \
		$(wildcard tests/simulator/test_*.py)

test-gateways: $(WITH)-test
	$(RUN_ALL) tests/argosy/gateway tests/argosy/cli tests/live

# SQLAlchemy's pytest plugin takes over collection, so its suite has a run and a configuration of its own.
test-sqlalchemy: $(WITH)-test
	directory=$$(mktemp -d) && trap 'rm -rf "$$directory"' EXIT && \
		$(BIN)/python -m pytest tests/sqlalchemy_suite --dburi "argosy:///$$directory/data" $(TESTS)

# This needs PostgreSQL's server programs, which `make test` does not.
test-postgres: $(WITH)-test
	$(BIN)/python -m tests.postgres_differential.catalog
	$(BIN)/python -m tests.postgres_differential.money $(if $(SEED),--seed $(SEED))
	$(BIN)/python -m tests.postgres_differential $(if $(SEED),--seed $(SEED)) $(if $(COUNT),--count $(COUNT)) \
		$(if $(DURATION),--seconds $(DURATION))
	$(BIN)/python -m tests.postgres_differential.histories $(if $(SEED),--seed $(SEED)) $(if $(COUNT),--count $(COUNT)) \
		$(if $(DURATION),--seconds $(DURATION))
	$(BIN)/python -m tests.postgres_differential.effects $(if $(SEED),--seed $(SEED)) $(if $(COUNT),--count $(COUNT)) \
		$(if $(DURATION),--seconds $(DURATION))
	$(BIN)/python -m tests.postgres_differential.locks $(if $(SEED),--seed $(SEED)) $(if $(COUNT),--count $(COUNT)) \
		$(if $(DURATION),--seconds $(DURATION))

# This needs them too. ONLY= names the start of the cases to run, or `memory`, and ROWS= replaces the million.
stress: $(WITH)-test
	$(if $(filter memory history plans loaders,$(ONLY)),,$(BIN)/python -m tests.stress $(if $(ROWS),--rows $(ROWS)) $(if $(ONLY),--only '$(ONLY)'))
	$(if $(filter-out memory,$(ONLY)),,$(BIN)/python -m tests.stress.memory $(if $(ROWS),--rows $(ROWS)))
	$(if $(filter-out history,$(ONLY)),,$(BIN)/python -m tests.stress.history)
	$(if $(filter-out plans,$(ONLY)),,$(BIN)/python -m tests.stress.plans)
	$(if $(filter-out loaders,$(ONLY)),,$(BIN)/python -m tests.stress.loaders $(if $(ROWS),--rows $(ROWS)))
	$(if $(ONLY),,$(BIN)/python -m tests.stress.large $(if $(ROWS),--rows $(ROWS)))
	$(if $(ONLY),,$(BIN)/python $(PYTEST) -o faulthandler_timeout=0 tests/live/test_undo.py --undo-rows $(or $(ROWS),1000000))

test-restarts: $(WITH)-test
	$(BIN)/python -m tests.postgres_differential.restarts $(if $(SEED),--seed $(SEED))

# The first run downloads the applications into APPS. That is not under build/, which `make compiled` removes.
APPS ?= $(VENV)/apps
test-apps: $(WITH)-test
	$(BIN)/python -m tests.apps --directory '$(APPS)' $(if $(ONLY),--only '$(ONLY)')

test-hosts: $(WITH)-test
	$(BIN)/python -m tests.hosts --directory '$(APPS)' $(if $(ONLY),--only '$(ONLY)')

test-system: $(WITH)-test
	$(BIN)/python -m tests.system $(if $(SEED),--seed $(SEED)) $(if $(DURATION),--seconds $(DURATION))

# This needs psql and the git history. The first run installs the earlier release into $(VENV)/releases.
test-upgrade: $(WITH)-test
	$(BIN)/python -m tests.upgrade $(if $(FROM),--from '$(FROM)') $(if $(ORDER),--order '$(ORDER)')

soak: $(WITH)-test
	$(BIN)/python -m tests.simulator.soak $(if $(RUNS),--runs $(RUNS)) $(if $(SEED),--seed $(SEED))

MINUTES ?= 10
explore: $(WITH)-test
	$(BIN)/python -m tests.explore --minutes $(MINUTES) $(if $(ONLY),--only '$(ONLY)') $(if $(JOBS),--jobs $(JOBS))

fuzz: $(WITH)-test
	$(BIN)/python -m tests.fuzz $(if $(SEED),--seed $(SEED))
	$(BIN)/python -m tests.fuzz.requests $(if $(SEED),--seed $(SEED))

chaos: $(WITH)-test
ifeq ($(FAULTS),etcd)
	ETCD_SEED=$(or $(SEED),$$$$) ETCD_KILLS=$(or $(KILLS),20) $(BIN)/python -m pytest -s tests/live/etcd/test_histories.py
else
	$(BIN)/python -m tests.chaos $(if $(SEED),--seed $(SEED)) $(if $(FAULTS),--faults $(FAULTS)) $(if $(COUNT),--count $(COUNT))
	$(if $(FAULTS),,$(BIN)/python -m tests.chaos $(if $(SEED),--seed $(SEED)) --faults zones --count 2)
endif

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

bench-full: $(WITH)-bench
	$(BIN)/python -m argosy.bench suite --full --minutes 120 $(if $(OUTPUT),--output $(OUTPUT))

# Copies the results of `make release-figures` into the manual, and rewrites its tables and plots from them.
figures: $(WITH)-bench
	$(BIN)/python -m tests.docs.figures $(if $(PARTIAL),--partial)

# build/ is removed first, or stale files would be included. The environment already has the build's requirements.
wheel: $(WITH)-compile
	rm -rf build dist
	$(BIN)/python -m pip wheel --quiet --disable-pip-version-check --no-deps --no-build-isolation --wheel-dir dist \
		--config-settings compile=yes $(if $(OPTIMIZE),--config-settings optimize=$(OPTIMIZE)) .
	@ls dist/*.whl

# `make bench` and `argosy bench` then measure this build.
compiled: wheel
	$(BIN)/python -m pip install --quiet --disable-pip-version-check --no-deps --target build/compiled dist/*.whl

# The real-process tests and SQL's scripts run here. Many others inject their own components, which compiled classes refuse.
# The upgrade tests patch a copy of the source tree, which the build does not have.
test-compiled: compiled $(WITH)-test
	cp -r pyproject.toml Makefile *.md docs tests examples build/compiled
	cd build/compiled && PYTHONPATH=$$PWD $(abspath $(BIN))/python -m pytest --numprocesses 3 --dist worksteal \
		tests/live tests/bench tests/sql/logictest tests/argosy/gateway/postgres tests/argosy/gateway/rpc \
		--ignore tests/live/test_upgrade.py -k "not test_internal_error_ends_only_the_statement" $(TESTS)

# This builds in a copy of the source, so that it can run beside the other tests.
test-compiled-short: $(WITH)-test
	directory=$$(mktemp -d) && trap 'rm -rf "$$directory"' EXIT && mkdir "$$directory/source" && \
		cp -R $(SOURCES) pyproject.toml README.md LICENSE "$$directory/source" && cp -R tests pyproject.toml "$$directory" && \
		$(BIN)/python -m pip install --quiet --disable-pip-version-check --no-deps --no-build-isolation --target "$$directory" \
			--config-settings compile=yes --config-settings optimize=0 "$$directory/source" && \
		cd "$$directory" && export PYTHONPATH="$$directory" && \
		$(abspath $(BIN))/python -c 'from argosy.bench.results.environment import IS_COMPILED; assert IS_COMPILED' && \
		$(abspath $(BIN))/python -m pytest tests/live/test_checked_workloads.py

# The simulator must find every injected bug. PART names one of the lists in tests/mutants.
mutants: $(WITH)-test
	$(BIN)/python -m tests.mutants $(if $(PART),--part $(PART))

# These record each result in release-report/, and skip the steps that have passed. ONLY=soak,fuzz repeats those.
# Steps run side by side, so none of them may install into the environment.
release-check: $(WITH)-test $(WITH)-check $(WITH)-docs
	$(BIN)/python -m tests.release $(if $(FULL),full,check) $(if $(ONLY),--only '$(ONLY)')

release-figures: $(WITH)-test
	$(BIN)/python -m tests.release figures $(if $(ONLY),--only '$(ONLY)')

clean:
	rm -rf $(VENV) build dist *.egg-info .pytest_cache .hypothesis .ruff_cache .mypy_cache
