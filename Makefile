# Developers and CI use the same targets. `make` lists them, and `make suite` lists the suites.
# Nothing is installed outside .venv, except a C compiler when it is missing and we are root.
# tools/suites holds the suites of tests and benchmarks, the list of long suites, and the release's gate.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.ONESHELL:
.DELETE_ON_ERROR:
MAKEFLAGS += --no-builtin-rules
# Test targets share ports and builds, so they cannot run at the same time.
.NOTPARALLEL:
# Tests start thousands of interpreters. Without cached bytecode, each compiles the sources again.
unexport PYTHONDONTWRITEBYTECODE

VENV := .venv
BIN  := $(VENV)/bin
PIP  := $(BIN)/python -m pip --disable-pip-version-check --quiet
CODE := hatch_build.py zetcd tests tools protocol clients examples charts $(if $(wildcard bench/*.py),bench)
NODES ?= 3
# The libraries of earlier builds, which all clones share. Only the wheel for this machine uses them.
ZETCD_BUILD_CACHE ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/zetcd/libraries

DEV   := $(VENV)/.dev-stamp
BENCH := $(VENV)/.bench-stamp
FRAMEWORKS := $(VENV)/.frameworks-stamp
WHEEL := build/release/.stamp
# Tests of real processes run the compiled wheel, which users install. ZETCD_COMPILE=0 selects the sources instead.
BUILD := $(if $(filter 0,$(ZETCD_COMPILE)),,$(WHEEL))
# Only the command line names a suite. Some systems put the host's name into this variable of the environment.
NAME :=
unexport NAME
CATALOG = $(or $(wildcard $(BIN)/python),python3) -m tools.suites.catalog
# This is empty unless NAME is a suite.
SUITE_NEEDS := $(if $(NAME),$(shell $(CATALOG) --prerequisites '$(NAME)'))
SUITE = $(MAKE) --no-print-directory suite
RELEASE_STEP = exec tools/release/steps.sh $@ $(BIN)
NEED_HELM = export PATH="$$PATH:$(CURDIR)/build/helm/bin"; type helm shellcheck lua actionlint >/dev/null 2>&1 || tools/conda.sh helm

# No target with a plain name is a file.
.PHONY: $(shell sed -nE 's/^([a-z0-9-]+):.*/\1/p' $(MAKEFILE_LIST))

help:
	@sed -nE -e 's/^##@ (.*)/\n\1/p' -e 's/^([a-z0-9-]+):.*## /  \1\t/p' $(MAKEFILE_LIST) | expand -t 18

##@ Use

run: $(VENV)/.run-stamp ## start a local three-node cluster, run a demo and suggest next steps (BASE_PORT=5000 changes the ports)
	@exec $(BIN)/zetcd local --nodes $(NODES) $(if $(BASE_PORT),--base-port $(BASE_PORT)) --demo --console edit

wheel: $(WHEEL) ## build dist/*.whl with the hot modules compiled; only what changed is compiled again (ZETCD_BUILD_CACHE= builds afresh)

wheels: $(VENV)/.uv-stamp ## build the missing or outdated portable wheels in dist/all; takes minutes per wheel (MACHINES=aarch64)
	@$(RELEASE_STEP)

image: ## build the images for Kubernetes and for kubeadm, with buildah, podman or docker (REGISTRY=example.org/me COMPILE=0)
	@$(RELEASE_STEP)

docs: $(VENV)/.docs-stamp ## build the manual as a searchable site in build/site, treating warnings as errors
	@rm -rf build/site
	$(BIN)/sphinx-build --quiet --fail-on-warning --fresh-env --conf-dir tools/site --doctree-dir build/doctrees . build/site
	echo "zetcd: open build/site/index.html"

clean: ## remove build output and caches, but not data directories
	@rm -rf $(VENV) .go-programs build dist *.egg-info .pytest_cache .mypy_cache .ruff_cache .import_linter_cache .hypothesis .coverage .coverage.*
	rm -f zetcd/gateway/etcd/proto/*_pb2.py zetcd/gateway/etcd/proto/*_pb2.pyi
	find zetcd tests bench -name __pycache__ -type d -prune -exec rm -rf {} + 2>/dev/null || true

##@ Release (the workflow runs these when a tag is pushed)

release: wheels docs ## build the site, and the packages and charts in dist/release with checksums, and test them outside the checkout (REGISTRY=example.org/me)
	@$(NEED_HELM)
	$(RELEASE_STEP)

release-images: ## build the images for all MACHINES from the wheels of `make release`; needs buildah, and QEMU for other architectures
	@$(RELEASE_STEP)

publish: check-tag $(VENV)/.uv-stamp ## upload what `make release release-images` built (TAG=v1.2.3 REGISTRY=example.org/me INDEX=pypi or a URL, SITE=a Git URL, PARTS="images charts site files packages")
	@$(if $(filter charts,$(or $(PARTS),charts)),$(NEED_HELM))
	$(RELEASE_STEP)

check-tag: $(VENV)/.run-stamp ## check that TAG names this commit and version, and that the changelog dates the release
	@$(RELEASE_STEP)

##@ Change the code

verify: $(DEV) ## check lint, formatting, types, imports and style without modifying files
	@$(BIN)/ruff check $(CODE)
	$(BIN)/ruff format --check $(CODE)
	$(BIN)/mypy zetcd
	$(BIN)/mypy --cache-dir=.mypy_cache/client clients/python
	$(BIN)/lint-imports --no-cache
	$(BIN)/python -m pytest -q tests/tidy/test_tidy.py tests/tidy/test_client_types.py

fix: $(DEV) ## apply automatic lint and formatting fixes
	@$(BIN)/ruff check --fix --exit-zero $(CODE)
	$(BIN)/ruff format $(CODE)

generate: $(DEV) ## regenerate tables, test vectors and client types from protocol/schema.json (needs Go and Cargo)
	@$(BIN)/python -m tools
	$(BIN)/python clients/c/tools/messages.py
	go -C clients/go generate
	ZETCD_WRITE=1 exec cargo test --quiet --locked --all-features --manifest-path clients/rust/Cargo.toml --test schema

lock: $(DEV) ## regenerate the dependency lock files (needs uv in .venv)
	@options="--generate-hashes --no-emit-index-url --no-header --universal --python-version 3.15 --quiet"
	$(BIN)/uv pip compile pyproject.toml --group build $$options --output-file requirements.lock
	$(BIN)/uv pip compile pyproject.toml --group build --group dev $$options \
	  --constraints requirements.lock --output-file requirements-dev.lock
	$(BIN)/uv pip compile pyproject.toml --group build --group bench $$options \
	  --constraints requirements-dev.lock --output-file requirements-bench.lock
	$(BIN)/uv pip compile --group docs $$options \
	  --constraints requirements-dev.lock --output-file requirements-docs.lock
	$(BIN)/uv pip compile --group frameworks $$options \
	  --constraints requirements-dev.lock --output-file requirements-frameworks.lock

##@ Tests

test: $(DEV) ## run the linters, the type checks, the fast tests and a few real clusters; takes about five minutes (JOBS=1 runs serially)
	@exec $(BIN)/python -m pytest -n $(or $(JOBS),3) -m "not slow" $(PYTEST)

test-rest: $(DEV) $(VENV)/.docs-stamp ## run what CI runs after `make test`
	@trap wait EXIT
	# The builds start no member, so they can use the cores that the tests leave idle.
	$(MAKE) --no-print-directory wheel docs &
	$(SUITE) NAME=charts
	$(SUITE) NAME=test-interpreted
	wait $$!
	$(SUITE) NAME=test-compiled --old-file $(WHEEL) PYTEST="-k '(test_pipes or test_compiled) and not slow'"
	$(SUITE) NAME=test-extended --old-file $(WHEEL)

test-all: ## run everything that CI runs, in about 35 minutes
	@$(MAKE) --no-print-directory test
	$(MAKE) --no-print-directory test-rest

test-long: $(DEV) ## run the long suites, which take several hours, and list the commands that replay failures (SUITES="sim damage" DATE=today for new seeds)
	@exec $(BIN)/python -m tools.suites.long --date "$(DATE)" $(SUITES)

gate: $(DEV) $(if $(SHOW),,$(WHEEL)) ## check a release: a comparison with the previous one and a part of every long suite, as root; takes about three hours, and resumes if run again (PARTS="sim damage" ACCEPT=commit SHOW=1)
	@exec $(BIN)/python -m tools.suites.gate $(addprefix --accept ,$(ACCEPT)) $(if $(SHOW),--show) $(PARTS)

# tools/suites/commands.py finds the suite's options in the environment.
suite: $(foreach each,$(SUITE_NEEDS),$($(each))) ## run one suite of tests or benchmarks (NAME=damage); without a name, list them all with their options
	@exec $(if $(SUITE_NEEDS),$(BIN)/python -m tools.suites.commands,$(CATALOG)) '$(NAME)'

##@ Short for `make suite NAME=...`

sim: ## run simulated clusters (SEED=n replays one)
	+@exec $(SUITE) NAME=$@

protocol: ## run the protocol conformance tests against one or all clients (DRIVER="node driver.js" CLUSTER=1)
	+@exec $(SUITE) NAME=$@

test-clients: ## run the tests and linters in clients/
	+@exec $(SUITE) NAME=$@

test-install: ## install each client as its README describes, and run its example
	+@exec $(SUITE) NAME=$@

test-s3: ## run the archive's tests on a real S3 server
	+@exec $(SUITE) NAME=$@

test-compose: ## run the Compose files on the built image, as root
	+@exec $(SUITE) NAME=$@

test-vm: ## run init, Docker Compose and an upgrade on an emulated machine, as root
	+@exec $(SUITE) NAME=$@

bench: ## compare latency under load with etcd; takes twenty minutes
	+@exec $(SUITE) NAME=$@

bench-release: ## measure and publish every figure of the README and performance.md, as root
	+@exec $(SUITE) NAME=$@

# --- Setup. These rules are idempotent, and run again when a stamp file is older than its inputs. ---
# The lock files are complete. With --no-deps, pip does not resolve them again.
# Most modules of the development tools are never imported, so --no-compile leaves their bytecode to Python.

$(VENV)/.run-stamp: requirements.lock pyproject.toml hatch_build.py $(wildcard zetcd/gateway/etcd/proto/*.proto) | $(BIN)/python
	@echo "zetcd: installing what it needs to run into $(VENV)"
	$(PIP) install --no-deps --require-hashes --requirement requirements.lock
	$(PIP) install --no-deps --no-build-isolation --editable .
	touch $@

$(DEV): requirements-dev.lock $(VENV)/.run-stamp
	@echo "zetcd: installing what its tests need into $(VENV)"
	$(PIP) install --no-compile --no-deps --require-hashes --requirement requirements-dev.lock
	touch $@

$(BENCH): requirements-bench.lock $(VENV)/.run-stamp
	@echo "zetcd: installing what its benchmark needs into $(VENV)"
	$(PIP) install --no-deps --require-hashes --requirement requirements-bench.lock
	touch $@

$(FRAMEWORKS): requirements-frameworks.lock $(DEV)
	@echo "zetcd: installing the web frameworks into $(VENV)"
	$(PIP) install --no-deps --require-hashes --requirement requirements-frameworks.lock
	touch $@

$(VENV)/.docs-stamp: requirements-docs.lock $(VENV)/.run-stamp
	@echo "zetcd: installing what its site needs into $(VENV)"
	$(PIP) install --no-compile --no-deps --require-hashes --requirement requirements-docs.lock
	touch $@

$(VENV)/.uv-stamp: $(VENV)/.run-stamp
	@$(PIP) install 'uv>=0.14'
	touch $@

# File times show neither a deleted file nor a change of flags or tools, so this rule always runs. With the cache, it
# takes seconds.
.PHONY: $(WHEEL)
$(WHEEL): $(DEV)
	@tools/wheel.sh $(BIN)/python "$(ZETCD_BUILD_CACHE)"

$(BIN)/python:
	@tools/venv.sh $(VENV)
