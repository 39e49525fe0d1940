# Developers and CI use the same targets. `make` lists the everyday ones, and `make help-all` all of them.
# Nothing is installed outside .venv, except Debian's python3-venv when it is missing and we are root.
# tools/suites holds the commands of the tests and benchmarks, the list of long suites, and the release's gate.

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
WHEEL := build/release/.stamp
# Tests of real processes run the compiled wheel, which users install. ZETCD_COMPILE=0 selects the sources instead.
BUILD := $(if $(filter 0,$(ZETCD_COMPILE)),,$(WHEEL))
# Runs the target's entry in tools/suites/commands.py, which finds make's variables in the environment.
FORWARD = exec $(BIN)/python -m tools.suites.commands $@
RELEASE_STEP = exec tools/release/steps.sh $@ $(BIN)
NEED_HELM = export PATH="$$PATH:$(CURDIR)/build/helm/bin"; type helm shellcheck lua actionlint >/dev/null 2>&1 || tools/conda.sh helm

EVERYDAY := run wheel docs clean verify fix generate test test-all sim robustness bench
list_targets = sed -nE $(2) -e 's/^($(1)):.*\#\# /  \1\t/p' $(MAKEFILE_LIST) | expand -t 22

# No target with a plain name is a file.
.PHONY: $(shell sed -nE 's/^([a-z0-9-]+):.*/\1/p' $(MAKEFILE_LIST))

help:
	@$(call list_targets,$(subst $() ,|,$(EVERYDAY)))
	printf '\nTo list the other targets too, run: make help-all\n'

help-all:
	@$(call list_targets,[a-z0-9-]+,-e 's/^##@ (.*)/\n\1/p')

##@ Use

run: $(VENV)/.run-stamp ## start a local three-node cluster, run a demo and suggest next steps (BASE_PORT=5000 changes the ports)
	@exec $(BIN)/zetcd local --nodes $(NODES) $(if $(BASE_PORT),--base-port $(BASE_PORT)) --demo --console edit

wheel: $(WHEEL) ## build dist/*.whl with the hot modules compiled; only what changed is compiled again (ZETCD_BUILD_CACHE= builds afresh)

wheels: $(VENV)/.uv-stamp ## build the missing or outdated portable wheels in dist/all; takes minutes per wheel (PYTHONS=3.13 MACHINES=aarch64)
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

publish: ## upload everything that `make release release-images` built (TAG=v1.2.3 REGISTRY=example.org/me INDEX=pypi or a URL, SITE=a Git URL)
	@[ -n "$(INDEX)" ] || { echo "zetcd: set INDEX to pypi, or to the upload URL of another package index" >&2; exit 1; }
	# A package index never replaces a file, so the packages go last.
	for part in images charts site files packages; do $(MAKE) --no-print-directory publish-$$part; done

check-tag: $(VENV)/.run-stamp ## check that TAG names this commit and version, and that the changelog dates the release
	@$(RELEASE_STEP)

# Each part can be run by itself, and run again after a failure.
check-release: check-tag
	@$(RELEASE_STEP)

publish-images: check-release
	@$(RELEASE_STEP)

publish-site: check-release
	@$(RELEASE_STEP)

publish-files: check-release
	@$(RELEASE_STEP)

publish-charts: check-release
	@$(NEED_HELM)
	$(RELEASE_STEP)

publish-packages: check-release $(VENV)/.uv-stamp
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
	@options="--generate-hashes --no-emit-index-url --no-header --universal --python-version 3.11 --quiet"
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

test-interpreted: $(DEV) ## run the slow tests that need the sources, such as the simulations (part of `make test-extended`)
	@$(FORWARD)

test-extended: $(DEV) test-interpreted $(BUILD) ## run the slow tests: simulations, and clusters, clients, releases and the manual on the compiled wheel (ZETCD_COMPILE=0 uses the sources, here and in the long suites)
	@$(FORWARD)

test-overlapping: $(DEV) $(BUILD) ## run the long tests that CI skips because they overlap with other tests (part of `make test-long`)
	@$(FORWARD)

test-compiled: $(DEV) $(WHEEL) ## repeat the fast unit tests of the compiled modules on the wheel (part of `make test-long`)
	@$(FORWARD)

test-no-extension: $(DEV) $(WHEEL) ## repeat the tests of the sockets and of one member on the wheel, without its C extension (part of `make test-long`)
	@$(FORWARD)

test-lowest: build/lowest/.stamp ## run a selection of the tests with the lowest declared version of every dependency (part of `make test-long`)
	@$(FORWARD)

test-newest: build/newest/.stamp ## run a selection of the tests on the newest Python (part of `make test-long`; micromamba installs it if needed)
	@$(FORWARD)

test-rest: $(DEV) $(VENV)/.docs-stamp ## run what CI runs after `make test`
	@trap wait EXIT
	# The builds start no member, so they can use the cores that the tests leave idle.
	$(MAKE) --no-print-directory wheel docs &
	$(MAKE) --no-print-directory charts test-interpreted
	wait $$!
	$(MAKE) --no-print-directory --old-file $(WHEEL) test-compiled PYTEST="-k '(test_pipes or test_compiled) and not slow'"
	$(MAKE) --no-print-directory --old-file $(WHEEL) --old-file test-interpreted test-extended

test-all: ## run everything that CI runs, in 30 to 60 minutes
	@$(MAKE) --no-print-directory test
	$(MAKE) --no-print-directory test-rest

test-long: $(DEV) ## run the long suites, which take several hours, and list the commands that replay failures (SUITES="sim damage" DATE=today for new seeds)
	@exec $(BIN)/python -m tools.suites.long --date "$(DATE)" $(SUITES)

gate: $(DEV) $(if $(SHOW),,$(WHEEL)) ## check a release: `make compare` and a part of every long suite, as root; takes about four hours, and resumes if run again (PARTS="sim damage" ACCEPT=commit SHOW=1)
	@exec $(BIN)/python -m tools.suites.gate $(addprefix --accept ,$(ACCEPT)) $(if $(SHOW),--show) $(PARTS)

long-suites: ## print the long suites that this machine's kernel can run, as a JSON array
	@$(or $(wildcard $(BIN)/python),python3) -m tools.suites.long --list

test-properties: $(DEV) ## run the property tests with four times as many examples (SEED=n; HYPOTHESIS_PROFILE=nightly for 100 times)
	@$(FORWARD)

test-races: $(DEV) $(BUILD) ## run all rounds of the tests for races between requests and changes of users and roles
	@$(FORWARD)

fresh: ## run the README's commands on clean Debian systems, as root (DEBIAN=trixie PYTEST=tests/unit for a short run)
	@PYTEST="$(PYTEST)" exec .ci/fresh $(DEBIAN)

##@ Faults and models

sim: $(DEV) ## run simulated clusters (SEED=n replays one, COUNT=n runs n seeds, MILD=1, UPGRADE=1, MEETING=1, REPAIR=1, STALL=1, ELECTION=1)
	@$(FORWARD)

sim-operator: $(DEV) ## run the operator's rules against random faults (SEED=n replays one, COUNT=n runs n seeds)
	@$(FORWARD)

search: $(DEV) ## explore all event orderings in the Raft and cutover cores, within small bounds (STORY=removal BOUND=timeouts=2)
	@$(FORWARD)

fuzz: $(DEV) ## fuzz the parsers, stopping at the first failure (TARGET=name SEED=n COUNT=inputs)
	@$(FORWARD)

fuzz-pipes: $(DEV) ## fuzz the C pipe implementation under sanitizers for ten minutes (SEED=n COUNT=100 short runs)
	@$(FORWARD)

mutants: $(DEV) ## inject known bugs into copies of the code and check that the simulator and tests catch them (MATCH=text JOBS=2)
	@$(FORWARD)

compare: $(DEV) $(BUILD) ## compare with the previous release for every event under every condition, as root; takes about half an hour, and resumes (CELL=leader-killed/slow-syncs SYSTEMS="0.10.0 0.9.0" COUNT=n SEED=n KEEP=1 FRESH=1)
	@$(FORWARD)

robustness: $(DEV) $(BUILD) ## inject faults into real clusters and check every guarantee (DRAW=20 ROW=3 ROUNDS=5 MATCH=text JSON=1 KEEP=1)
	@$(FORWARD)

lifecycle: $(DEV) $(BUILD) ## run real clusters through random operations and failures (SEED=n replays one, COUNT=n runs n seeds, STEPS=20, SURROUNDINGS=random JOBS=4)
	@$(FORWARD)

test-surroundings: $(DEV) $(BUILD) ## test high latency, low bandwidth, firewalls and clock skew in namespaces, as root
	@$(FORWARD)

test-migration: $(DEV) $(BUILD) ## follow docs/migrate.md and standby.md, and replicate from each kind of source, as root
	@$(FORWARD)

cutovers: $(DEV) $(BUILD) ## migrate from real etcd clusters under load, with random kills (SEED=n replays one, COUNT=n runs n seeds)
	@$(FORWARD)

failovers: $(DEV) $(BUILD) ## run 30 planned and unplanned failovers between two regions, behind HAProxy with an apiserver, as root (SEED=n replays ten, COUNT=n seeds, MEMBERS=n)
	@$(FORWARD)

test-recovery: $(DEV) $(BUILD) ## move three systemd hosts in namespaces to another subnet, restore them from disk images and run both drills, as root
	@$(FORWARD)

test-setup: $(DEV) $(BUILD) ## follow docs/setup.md and standby.md on systemd hosts in namespaces, as root; simulates two years, a host loss and a restore
	@$(FORWARD)

setup-sequences: $(DEV) $(BUILD) ## run random setup procedures under systemd, as root, then destroy all machines and restore (SEED=n replays one, COUNT=n runs n seeds)
	@$(FORWARD)

disasters: $(DEV) $(BUILD) ## put systemd hosts through old copies, partitions, full disks and late returns, as root, typing only what zetcd recover prints (SEED=n replays one, COUNT=n runs n seeds)
	@$(FORWARD)

damage: $(DEV) $(BUILD) ## corrupt members' files under load and check that the files are repaired (SEED=n replays one, COUNT=n runs n seeds)
	@$(FORWARD)

disk-faults: $(DEV) $(BUILD) ## slow, stall and fail real devices under load, with kills and power losses, as root (SEED=n replays one, COUNT=n runs n seeds)
	@$(FORWARD)

layouts: $(DEV) $(BUILD) ## compare deployments on slow disks with etcd and the previous release, as root (SEED=n COUNT=n JOBS=2 SYSTEMS="tree etcd" ROW="store=disk" CASE=hiccups KEEP=1)
	@$(FORWARD)

test-sources: $(DEV) $(BUILD) ## test replication and cutover from etcd 3.5, 3.6, the pinned 3.7, and the current and previous zetcd
	@$(FORWARD)

test-frameworks: $(VENV)/.frameworks-stamp $(BUILD) ## count under a shared lock in uvicorn and Gunicorn while requests are abandoned and members are cut off
	@$(FORWARD)

test-load: $(DEV) $(BUILD) ## run the same bursts and a rolling restart on etcd and on zetcd, and compare latency and memory (MATCH=leases)
	@$(FORWARD)

##@ zetcd's own clients, in clients/

protocol: $(DEV) $(BUILD) ## run the protocol conformance tests against one or all clients (DRIVER="node driver.js" MATCH=watch CLUSTER=1 LOCK=600)
	@$(FORWARD)

test-clients: $(DEV) $(BUILD) ## run the tests and linters in clients/, and test key and user authentication (MATCH=rust)
	@$(FORWARD)

test-install: $(DEV) $(BUILD) ## install each client into a new project as its README describes, and run its example (MATCH=rust)
	@$(FORWARD)

##@ Third-party clients and servers

command-lines: $(DEV) $(BUILD) ## run generated command lines with our tools and with etcdctl and etcdutl, and compare the results (SEED=n replays one, COUNT=n runs n lines, JOBS=2)
	@$(FORWARD)

clients: $(DEV) $(BUILD) ## test third-party Go, Python, Node.js, Rust and Java clients (some take minutes to build)
	@$(FORWARD)

test-s3: $(DEV) $(BUILD) ## run the archive's tests on SeaweedFS, a real S3 server (WEED=path to weed; otherwise micromamba installs it)
	@$(FORWARD)

##@ Console and Kubernetes

test-console: $(DEV) $(BUILD) ## test the console in Chromium, and lint it (part of `make test-all`; needs chromium and Node.js)
	@$(FORWARD)

console-pictures: $(DEV) ## save screenshots of every console page in build/, and update the ones in the manual
	@exec $(BIN)/python -m tests.console.pictures

charts: $(DEV) ## check the Helm charts, shell scripts and the CI workflow (part of `make test-all`; micromamba installs the tools)
	@$(NEED_HELM)
	actionlint .github/workflows/*.yml
	exec $(BIN)/python -m pytest -n $(or $(JOBS),3) -m charts tests/charts $(PYTEST)

test-compose: $(DEV) ## run Compose services and Patroni on the built image with containerd, as root
	@$(FORWARD)

test-vm: $(DEV) ## run init, Docker Compose and an upgrade on an emulated Debian machine, as root (MATCH=upgrade)
	@$(FORWARD)

test-kubernetes: $(DEV) ## run the scenarios on a real Kubernetes cluster in local Linux namespaces, as root (MATCH=chart; TURN=n runs the share of release 0.n)
	@$(FORWARD)

##@ Benchmarks

bench: $(BENCH) ## compare latency under load with etcd; takes twenty minutes (SETUPS=three ROUNDS=1; WORKLOADS="put-100 get-100" for closed loops)
	@$(FORWARD)

# The other tools are checked in Python, which first takes a minute to set up.
check-compiler:
	@command -v cc >/dev/null || { echo "zetcd: delaying fsync needs a C compiler; as root: apt install gcc python3-dev" >&2; exit 1; }

bench-sweep: $(if $(filter fsync,$(SWEEP)),check-compiler) $(BENCH) ## measure slow disks: SWEEP=fsync plots throughput against fsync latency in five minutes; as root, the default also stalls devices (SWEEP=--help)
	@$(FORWARD)

bench-release: $(BENCH) $(BUILD) ## measure and publish every figure of the README and performance.md, as root; takes two hours, and resumes if run again (PARTS="sweep fsync")
	@$(FORWARD)

bench-production: $(BENCH) ## compare with etcd on busy cores, long lists and, as root, suddenly slow disks; takes ten minutes (PARTS="one lists" ROUNDS=1)
	@$(FORWARD)

bench-apiserver: $(BENCH) ## measure a real kube-apiserver on zetcd and on etcd (APISERVER=its path; otherwise micromamba installs it)
	@$(FORWARD)

bench-control-plane: $(BENCH) ## find the slowest disk on which a Kubernetes control plane stays up, as root; takes twenty minutes (DELAYS="500 1000"; APISERVER as above)
	@$(FORWARD)

bench-standby: $(BENCH) ## measure standby lag, cutover pause, pass-through and region switchover; takes five minutes (APISERVER as above)
	@$(FORWARD)

bench-distance: $(BENCH) ## compare request and catch-up times with etcd for members 80 ms apart, as root; takes three minutes
	@$(FORWARD)

soak: $(BENCH) ## run a real kube-apiserver, clients and faults for two hours, and plot resource growth (MINUTES=10; APISERVER as above)
	@$(FORWARD)

# --- Setup. These rules are idempotent, and run again when a stamp file is older than its inputs. ---
# The lock files are complete. Without --no-deps, Debian 12's pip can ignore the pin for a package with extras.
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

$(VENV)/.frameworks-stamp: requirements-frameworks.lock $(DEV)
	@echo "zetcd: installing the web frameworks into $(VENV)"
	$(PIP) install --no-deps --require-hashes --requirement requirements-frameworks.lock
	touch $@

$(VENV)/.docs-stamp: requirements-docs.lock $(VENV)/.run-stamp
	@echo "zetcd: installing what its site needs into $(VENV)"
	$(PIP) install --no-compile --no-deps --require-hashes --requirement requirements-docs.lock
	touch $@

$(VENV)/.uv-stamp: $(VENV)/.run-stamp
	@$(PIP) install 'uv>=0.8'
	touch $@

build/lowest/.stamp: pyproject.toml requirements-dev.lock | $(VENV)/.run-stamp
	@tools/test_venv.sh lowest $(BIN)/python

build/newest/.stamp: requirements-dev.lock | $(VENV)/.run-stamp
	@tools/test_venv.sh newest $(BIN)/python

# File times show neither a deleted file nor a change of flags or tools, so this rule always runs. With the cache, it
# takes seconds.
.PHONY: $(WHEEL)
$(WHEEL): $(DEV)
	@tools/wheel.sh $(BIN)/python "$(ZETCD_BUILD_CACHE)"

$(BIN)/python:
	@tools/venv.sh $(VENV)
