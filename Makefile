# Developers and CI use the same targets. `make` lists the everyday ones, and `make help-all` all of them.
# Nothing is installed outside .venv, except Debian's python3-venv when it is missing and we are root.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.ONESHELL:
.DELETE_ON_ERROR:
MAKEFLAGS += --no-builtin-rules
# Test targets share ports and builds, so they cannot run at the same time.
.NOTPARALLEL:
# Tests start thousands of interpreters. Without cached bytecode, each compiles the sources again.
unexport PYTHONDONTWRITEBYTECODE

VENV   := .venv
BIN    := $(VENV)/bin
PIP    := $(BIN)/python -m pip --disable-pip-version-check --quiet
NODES  ?= 3
BASE_PORT ?=
SEED   ?=
COUNT  ?=
STEPS  ?=
ROW    ?=
ROUNDS ?=
MINUTES ?=
SUITES ?=
DATE   ?=
UPGRADE ?=
MEETING ?=
STORY  ?=
BOUND  ?=
MATCH  ?=
DRIVER ?=
CLUSTER ?=
DEBIAN ?=
JOBS   ?=
SURROUNDINGS ?=
JSON   ?=
WORKLOADS ?=
SWEEP  ?=
KEEP   ?=
PYTEST ?=
PYTHONS  ?= 3.11 3.12 3.13 3.14
MACHINES ?= x86_64 aarch64
REGISTRY ?= localhost
COMPILE ?= 1
BASE ?=
ENGINE ?= $(firstword $(foreach each,buildah podman docker,$(shell command -v $(each))))
TAG    ?=
INDEX  ?=
SITE   ?= $(shell git remote get-url origin)
VERSION := $(shell sed -n 's/^__version__ = "\(.*\)"/\1/p' zetcd/__init__.py)
API_VERSION := $(shell sed -n 's/^API_VERSION: Final = "\(.*\)"/\1/p' zetcd/common/version.py)
# Each image's stage in the Containerfile, and its name. kubeadm expects an image named etcd, and selects its flags
# based on the version in the tag.
IMAGES = zetcd=$(REGISTRY)/zetcd:$(VERSION) kubeadm=$(REGISTRY)/etcd:$(API_VERSION)-zetcd.$(VERSION)
# Identifies what the files and images of a release were built from.
BUILT_FROM = $$(git describe --always --dirty --exclude '*') for $(REGISTRY)
RELEASE := build/release
LOWEST := build/lowest
# Together, these tests exercise every dependency.
LOWEST_TESTS := tests/fuzz --ignore=tests/fuzz/pipes tests/unit/{common/keys,telemetry,commands/etcd,runtime/tls} \
  tests/unit/runtime/test_{client_socket,jwt_keys,native_keys}.py tests/unit/actors/test_password_actor.py \
  tests/unit/backup/stores/test_cloud.py::test_objects_are_written_once tests/integration/test_dependencies.py
NEWEST := build/newest
NEWEST_PYTHON := 3.14
# Tests for the areas that a new Python version affects: dependencies, the event loop, fork, threads and GC.
NEWEST_TESTS := $(LOWEST_TESTS) tests/unit/client tests/unit/test_supervisor.py \
  tests/integration/test_single_node.py::test_the_api_end_to_end tests/integration/python_client/test_holders.py
# Runs benchmarks and tests against the compiled build. PYTHONSAFEPATH stops the source tree from shadowing it.
COMPILED := PYTHONSAFEPATH=1 PYTHONPATH="$(CURDIR)/$(RELEASE):$(CURDIR)"
# Tests of real processes run the compiled wheel, which users install. ZETCD_COMPILE=0 selects the sources instead.
BUILD := $(if $(filter 0,$(ZETCD_COMPILE)),,$(RELEASE)/.stamp)
# The libraries of earlier builds, which all clones share. Only the wheel for this machine uses them.
ZETCD_BUILD_CACHE ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/zetcd/libraries
BUILD_PYTHON := env $(if $(BUILD),$(COMPILED) ZETCD_IS_COMPILED=1) $(BIN)/python
# Benchmarks choose their build in the same way, but fall back to the sources if the wheel cannot be compiled.
PREFER_COMPILED = $(if $(BUILD),$(MAKE) --silent $(BUILD) || { rm -rf $(RELEASE); $(SAY_SOURCES); },$(SAY_SOURCES))
SAY_SOURCES := echo "zetcd: measuring the uncompiled sources, which use up to twice as much CPU"
RUN_BENCH := env $(if $(BUILD),$(COMPILED)) $(BIN)/python -m bench
SWEEP_KIND = $(or $(filter fsync,$(SWEEP)),sweep)
RUN_TESTS := $(BUILD_PYTHON) -m pytest -o pythonpath=
# Each of these runs its share of the tests that a marker expression selects. tests/tiers.py decides which need the sources.
on_wheel = $(RUN_TESTS) -n $(or $(JOBS),3) -m "$(1) and not interpreted" $(PYTEST) $(MAY_SELECT_NONE)
on_sources = $(BIN)/python -m pytest -n $(or $(JOBS),3) -m "$(1) and interpreted" $(PYTEST) $(MAY_SELECT_NONE)
MAY_SELECT_NONE = $(if $(PYTEST),|| [ $$? = 5 ])
RUN_SUITE := $(BUILD_PYTHON) -m tests.crashes
APISERVER ?= $(CURDIR)/build/apiserver/bin/kube-apiserver
NEED_APISERVER = [ -x "$(APISERVER)" ] || micromamba create -y -q -p "$(CURDIR)/build/apiserver" -c conda-forge kubernetes-server=1.34
NEED_HELM = export PATH="$$PATH:$(CURDIR)/build/helm/bin"; type helm shellcheck lua actionlint >/dev/null 2>&1 || \
  micromamba create -y -q -p "$(CURDIR)/build/helm" -c conda-forge kubernetes-helm shellcheck lua actionlint
# The one list of long suites. `make test-long` runs them in order, and the nightly workflow gives each a job.
# An entry is a target, optionally followed by a colon and one variable.
LONG_SUITES := test-overlapping test-properties test-races mutants search fuzz fuzz-pipes
LONG_SUITES += sim sim:MILD=1 sim:UPGRADE=1 sim:MEETING=1 sim:REPAIR=1 sim:STALL=1 sim:ELECTION=1 sim-operator
LONG_SUITES += robustness damage disk-faults layouts lifecycle cutovers failovers
LONG_SUITES += test-setup test-recovery setup-sequences disasters test-sources test-load test-frameworks test-s3 clients test-install
LONG_SUITES += test-compose test-vm test-kubernetes
# These long suites need cgroup v1, so the nightly workflow omits them on a runner that lacks it.
# `layouts` limits memory in a nested cgroup, which v2 forbids below a cgroup that has processes.
CGROUP_V1_SUITES := layouts test-compose test-vm test-kubernetes
# Unlike SEED, which replays one seed, FIRST_SEED moves a suite's whole range of seeds.
FIRST_SEED ?=
first_seed = $(or $(SEED),$(FIRST_SEED))
seeds = --seed $(or $(first_seed),$(2),1) --count $(or $(COUNT),$(if $(SEED),1,$(1)))
CODE   := hatch_build.py zetcd tests tools protocol clients examples $(if $(wildcard bench/*.py),bench)

EVERYDAY := run wheel docs clean verify fix generate test test-all sim robustness bench
list_targets = sed -nE $(2) -e 's/^($(1)):.*\#\# /  \1\t/p' $(MAKEFILE_LIST) | expand -t 22

.PHONY: help help-all
help:
	@$(call list_targets,$(subst $() ,|,$(EVERYDAY)))
	printf '\nTo list the other targets too, run: make help-all\n'

help-all:
	@$(call list_targets,[a-z0-9-]+,-e 's/^##@ (.*)/\n\1/p')

##@ Use

.PHONY: run
run: $(VENV)/.run-stamp ## start a local three-node cluster, run a demo and suggest next steps (BASE_PORT=5000 changes the ports)
	@exec $(BIN)/zetcd local --nodes $(NODES) $(if $(BASE_PORT),--base-port $(BASE_PORT)) --demo --console edit

.PHONY: wheel
wheel: $(RELEASE)/.stamp ## build dist/*.whl with the hot modules compiled; only what changed is compiled again (ZETCD_BUILD_CACHE= builds afresh)

.PHONY: wheels
wheels: $(VENV)/.uv-stamp ## build the missing or outdated portable wheels in dist/all; takes minutes per wheel (PYTHONS=3.13 MACHINES=aarch64)
	@for python in $(PYTHONS); do
	  for machine in $(MACHINES); do
	    echo "zetcd: the wheel for Python $$python on $$machine"
	    $(BIN)/python -m tools.release.wheels dist/all/zetcd-$(VERSION)-cp$${python/./}-*_$$machine.whl ||
	      ZETCD_COMPILE=1 ZETCD_MACHINE=$$machine $(BIN)/uv build --wheel --python $$python \
	        --build-constraints requirements-dev.lock --out-dir dist/all
	  done
	done

.PHONY: image
image: ## build the images for Kubernetes and for kubeadm, with buildah, podman or docker (REGISTRY=example.org/me COMPILE=0)
	@[ -n "$(ENGINE)" ] || { echo "zetcd: install buildah, podman or docker" >&2; exit 1; }
	for image in $(IMAGES); do
	  BUILDAH_LAYERS=true $(ENGINE) build --file deploy/Containerfile --build-arg COMPILE=$(COMPILE) \
	    $(if $(BASE),--build-arg BASE=$(BASE)) --target "$${image%%=*}" --tag "$${image#*=}" .
	  echo "zetcd: built $${image#*=}"
	done

.PHONY: docs
docs: $(VENV)/.docs-stamp ## build the manual as a searchable site in build/site, treating warnings as errors
	@rm -rf build/site
	$(BIN)/sphinx-build --quiet --fail-on-warning --fresh-env --conf-dir tools/site --doctree-dir build/doctrees . build/site
	echo "zetcd: open build/site/index.html"

.PHONY: clean
clean: ## remove build output and caches, but not data directories
	@rm -rf $(VENV) .go-programs build dist *.egg-info .pytest_cache .mypy_cache .ruff_cache .import_linter_cache .hypothesis .coverage .coverage.*
	rm -f zetcd/gateway/etcd/proto/*_pb2.py zetcd/gateway/etcd/proto/*_pb2.pyi
	find zetcd tests bench -name __pycache__ -type d -prune -exec rm -rf {} + 2>/dev/null || true

##@ Release (the workflow runs these when a tag is pushed)

.PHONY: release
release: wheels docs ## build the site, and the packages and charts in dist/release with checksums, and test them outside the checkout (REGISTRY=example.org/me)
	@$(NEED_HELM)
	rm -f build/released-*
	$(BIN)/python -m tools.release "$(REGISTRY)"
	echo "$(BUILT_FROM)" > build/released-files

.PHONY: release-images
release-images: ## build the images for all MACHINES from the wheels of `make release`; needs buildah, and QEMU for other architectures
	@$(call need_built,files,release)
	for image in $(IMAGES); do
	  name=$${image#*=}
	  buildah manifest rm "$$name" >/dev/null 2>&1 || buildah rmi "$$name" >/dev/null 2>&1 || true
	  for machine in $(subst x86_64,amd64,$(subst aarch64,arm64,$(MACHINES))); do
	    buildah build --layers --file deploy/Containerfile --build-arg COMPILE=0 --build-arg WHEELS=1 \
	      $(if $(BASE),--build-arg BASE=$(BASE)) --platform linux/$$machine --target "$${image%%=*}" --manifest "$$name" .
	  done
	done
	echo "$(BUILT_FROM)" > build/released-images

.PHONY: publish
publish: ## upload everything that `make release release-images` built (TAG=v1.2.3 REGISTRY=example.org/me INDEX=pypi or a URL, SITE=a Git URL)
	@[ -n "$(INDEX)" ] || { echo "zetcd: set INDEX to pypi, or to the upload URL of another package index" >&2; exit 1; }
	# A package index never replaces a file, so the packages go last.
	for part in images charts site files packages; do $(MAKE) --no-print-directory publish-$$part; done

.PHONY: check-tag
check-tag: $(VENV)/.run-stamp ## check that TAG names this commit and version, and that the changelog dates the release
	@mkdir -p build
	$(BIN)/python -m tools.release.notes "$(TAG)" > build/notes.md
	[ "$$(git rev-parse --quiet --verify "$(TAG)^{commit}")" = "$$(git rev-parse HEAD)" ] && git diff --quiet HEAD ||
	  { echo "zetcd: check out the tag $(TAG) without local changes" >&2; exit 1; }

need_built = [ "$$(cat build/released-$(1) 2>/dev/null)" = "$(BUILT_FROM)" ] || \
  { echo "zetcd: first run make $(2) REGISTRY=$(REGISTRY) on this commit" >&2; exit 1; }
log_in = [ -z "$${REGISTRY_PASSWORD:-}" ] || \
  $(1) login --username "$$REGISTRY_USER" --password-stdin "$(firstword $(subst /, ,$(REGISTRY)))" <<<"$$REGISTRY_PASSWORD"

# Each part can be run by itself, and run again after a failure.
.PHONY: check-release publish-images publish-charts publish-site publish-files publish-packages
check-release: check-tag
	@$(call need_built,files,release)
	cd dist/release && sha256sum --check --quiet SHA256SUMS

publish-images: check-release
	@$(call need_built,images,release-images)
	$(call log_in,buildah)
	for image in $(IMAGES); do buildah manifest push --all "$${image#*=}" "docker://$${image#*=}"; done

publish-charts: check-release
	@$(NEED_HELM)
	$(call log_in,helm registry)
	for chart in dist/release/*.tgz; do helm push "$$chart" "oci://$(REGISTRY)/charts"; done

# The branch gh-pages holds only the latest site, in a commit by the author of the release.
publish-site: check-release
	@site="$(SITE)"
	name=$$(git log -1 --format=%an) email=$$(git log -1 --format=%ae)
	export GIT_DIR="$(CURDIR)/build/site.git" GIT_WORK_TREE="$(CURDIR)/build/site"
	rm -rf "$$GIT_DIR"
	touch build/site/.nojekyll
	git init --quiet --initial-branch gh-pages
	git add --all
	git -c user.name="$$name" -c user.email="$$email" commit --quiet --message "Publish the manual of $(TAG)"
	git -c credential.helper='!gh auth git-credential' push --quiet --force "$$site" gh-pages

publish-files: check-release
	@if gh release view "$(TAG)" >/dev/null 2>&1; then
	  gh release upload --clobber "$(TAG)" dist/release/*
	else
	  gh release create --title "zetcd $(VERSION)" --notes-file build/notes.md "$(TAG)" dist/release/*
	fi

publish-packages: check-release $(VENV)/.uv-stamp
	@$(BIN)/uv publish $(if $(filter pypi,$(INDEX)),,--publish-url "$(INDEX)") dist/release/*.whl dist/release/*.tar.gz

##@ Change the code

.PHONY: verify
verify: $(VENV)/.dev-stamp ## check lint, formatting, types, imports and style without modifying files
	@$(BIN)/ruff check $(CODE)
	$(BIN)/ruff format --check $(CODE)
	$(BIN)/mypy zetcd
	$(BIN)/mypy --cache-dir=.mypy_cache/client clients/python
	$(BIN)/lint-imports --no-cache
	$(BIN)/python -m pytest -q tests/tidy/test_tidy.py tests/tidy/test_client_types.py

.PHONY: fix
fix: $(VENV)/.dev-stamp ## apply automatic lint and formatting fixes
	@$(BIN)/ruff check --fix --exit-zero $(CODE)
	$(BIN)/ruff format $(CODE)

.PHONY: generate
generate: $(VENV)/.dev-stamp ## regenerate tables, test vectors and client types from protocol/schema.json (needs Go and Cargo)
	@$(BIN)/python -m tools
	$(BIN)/python clients/c/tools/messages.py
	go -C clients/go generate
	ZETCD_WRITE=1 exec cargo test --quiet --locked --all-features --manifest-path clients/rust/Cargo.toml --test schema

.PHONY: lock
lock: $(VENV)/.dev-stamp ## regenerate the dependency lock files (needs uv in .venv)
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

.PHONY: test
test: $(VENV)/.dev-stamp ## run the linters, the type checks, the fast tests and a few real clusters; takes about five minutes (JOBS=1 runs serially)
	@exec $(BIN)/python -m pytest -n $(or $(JOBS),3) -m "not slow" $(PYTEST)

.PHONY: test-extended
test-extended: $(VENV)/.dev-stamp $(BUILD) ## run the slow tests: simulations, and clusters, clients, releases and the manual on the compiled wheel (ZETCD_COMPILE=0 uses the sources, here and in the long suites)
	@$(call on_wheel,(slow or integration) and not overlapping)
	$(call on_sources,slow and not overlapping)

.PHONY: test-overlapping
test-overlapping: $(VENV)/.dev-stamp $(BUILD) ## run the long tests that CI skips because they overlap with other tests (part of `make test-long`)
	@$(call on_wheel,overlapping)
	$(call on_sources,overlapping)

.PHONY: test-compiled
test-compiled: $(VENV)/.dev-stamp $(RELEASE)/.stamp ## repeat the fast unit tests of the compiled modules on the wheel (part of `make test-all`)
	@$(COMPILED) ZETCD_IS_COMPILED=1 $(BIN)/python -m pytest -n $(or $(JOBS),3) -o pythonpath= -m "not $(if $(PYTEST),overlapping,slow) and not interpreted" \
	  $$($(BIN)/python -c 'from tests import tiers; print(*tiers.COMPILED_UNITS)') $(PYTEST) $(MAY_SELECT_NONE)
	$(COMPILED) ZETCD_IS_COMPILED=1 ZETCD_EXTENSION=0 $(BIN)/python -m pytest -n $(or $(JOBS),3) -o pythonpath= -m "not overlapping" \
	  tests/unit/common/test_compiled.py::test_the_modules_are_what_the_environment_says_that_they_are \
	  tests/unit/runtime/{sockets,test_mailbox.py} tests/integration/test_single_node.py $(PYTEST) $(MAY_SELECT_NONE)

.PHONY: test-lowest
test-lowest: $(LOWEST)/.stamp ## run a selection of the tests with the lowest declared version of every dependency (part of `make test-all`)
	@PYTHONPATH="$(CURDIR)" exec $(LOWEST)/bin/python -m pytest -n $(or $(JOBS),3) $(LOWEST_TESTS) $(PYTEST)

.PHONY: test-newest
test-newest: $(NEWEST)/.stamp ## run a selection of the tests on the newest Python (part of `make test-all`; micromamba installs it if needed)
	@PYTHONPATH="$(CURDIR)" exec $(NEWEST)/bin/python -m pytest -n $(or $(JOBS),3) $(NEWEST_TESTS) $(PYTEST)

.PHONY: test-rest
test-rest: $(VENV)/.dev-stamp $(VENV)/.docs-stamp ## run what CI runs after `make test`
	@trap wait EXIT
	# The builds start no member, so they can use the cores that installations and tests leave idle.
	$(MAKE) --no-print-directory wheel docs &
	$(MAKE) --no-print-directory test-lowest test-newest charts
	wait $$!
	$(MAKE) --no-print-directory --old-file $(RELEASE)/.stamp test-compiled test-extended

.PHONY: test-all
test-all: ## run everything that CI runs, in about an hour
	@$(MAKE) --no-print-directory test
	$(MAKE) --no-print-directory test-rest

.PHONY: test-long
test-long: ## run the long suites, which take several hours, and list the commands that replay failures (SUITES="sim damage" DATE=today for new seeds)
	@exec .ci/long "$(DATE)" $(or $(SUITES),$(LONG_SUITES))

.PHONY: long-suites
long-suites: ## print the long suites that this machine's kernel can run, as a JSON array
	@omitted="$(if $(wildcard /sys/fs/cgroup/memory/tasks),,$(CGROUP_V1_SUITES))"
	[ -z "$$omitted" ] || echo "zetcd: omitting $$omitted, because this machine has no cgroup v1" >&2
	for suite in $(LONG_SUITES); do [[ " $$omitted " = *" $$suite "* ]] || echo "\"$$suite\""; done | paste -sd, | sed 's/.*/[&]/'

.PHONY: test-properties
test-properties: $(VENV)/.dev-stamp ## run the property tests with four times as many examples (SEED=n; HYPOTHESIS_PROFILE=nightly for 100 times)
	@HYPOTHESIS_PROFILE=$(or $(HYPOTHESIS_PROFILE),ci) exec $(BIN)/python -m pytest -n $(or $(JOBS),3) --timeout 3600 \
	  $(addprefix --hypothesis-seed ,$(first_seed)) tests/property $(PYTEST)

.PHONY: test-races
test-races: $(VENV)/.dev-stamp $(BUILD) ## run all rounds of the tests for races between requests and changes of users and roles
	@ZETCD_ALL_ROUNDS=1 exec $(RUN_TESTS) tests/integration/etcd_api/test_{auth,auth_members,passwords}.py $(PYTEST)

.PHONY: fresh
fresh: ## run the README's commands on clean Debian systems, as root (DEBIAN=trixie PYTEST=tests/unit for a short run)
	@PYTEST="$(PYTEST)" exec .ci/fresh $(DEBIAN)

##@ Faults and models

.PHONY: sim
sim: $(VENV)/.dev-stamp ## run simulated clusters (SEED=n replays one, COUNT=n runs n seeds, MILD=1, UPGRADE=1, MEETING=1, REPAIR=1, STALL=1, ELECTION=1)
	@exec $(BIN)/python -m tests.simulation $(call seeds,100,2001) $(if $(MILD),--mild) \
	  $(if $(UPGRADE),--upgrade) $(if $(MEETING),--meeting) $(if $(REPAIR),--repair) $(if $(STALL),--stall) \
	  $(if $(ELECTION),--election) $(if $(STORY),--story $(STORY))

.PHONY: sim-operator
sim-operator: $(VENV)/.dev-stamp ## run the operator's rules against random faults (SEED=n replays one, COUNT=n runs n seeds)
	@exec $(BIN)/python -m tests.simulation.operator $(call seeds,2000)

.PHONY: search
search: $(VENV)/.dev-stamp ## explore all event orderings in the Raft and cutover cores, within small bounds (STORY=removal BOUND=timeouts=2)
	@$(if $(STORY)$(BOUND),,$(BIN)/python -m tests.search.cutover)
	exec $(BIN)/python -m tests.search $(STORY) $(addprefix --bound ,$(BOUND))

.PHONY: fuzz
fuzz: $(VENV)/.dev-stamp ## fuzz the parsers, stopping at the first failure (TARGET=name SEED=n COUNT=inputs)
	@exec $(BIN)/python -m tests.fuzz $(if $(TARGET),--target $(TARGET)) $(addprefix --seed ,$(first_seed)) $(if $(COUNT),--count $(COUNT))

.PHONY: fuzz-pipes
fuzz-pipes: $(VENV)/.dev-stamp ## fuzz the C pipe implementation under sanitizers for ten minutes (SEED=n COUNT=100 short runs)
	@exec $(BIN)/python -m tests.fuzz.pipes.programs $(addprefix --seed ,$(first_seed)) $(if $(COUNT),--times $(COUNT))

.PHONY: mutants
mutants: $(VENV)/.dev-stamp ## inject known bugs into copies of the code and check that the simulator and tests catch them (MATCH=text JOBS=2)
	@exec $(BIN)/python -m tests.mutants $(if $(MATCH),--match "$(MATCH)") $(if $(JOBS),--jobs $(JOBS))

.PHONY: robustness
robustness: $(VENV)/.dev-stamp $(BUILD) ## inject faults into real clusters and check every guarantee (DRAW=20 ROW=3 ROUNDS=5 MATCH=text JSON=1 KEEP=1)
	@exec $(RUN_SUITE) tests.robustness $(if $(ROW),--row $(ROW)) $(if $(ROUNDS),--rounds $(ROUNDS)) \
	  $(addprefix --seed ,$(first_seed)) $(if $(MATCH),--match "$(MATCH)") $(if $(JSON),--json) $(if $(KEEP),--keep) \
	  $(if $(DRAW),--draw $(DRAW)) $(if $(PROGRAMS),--programs $(PROGRAMS)) $(if $(SURROUNDINGS),--surroundings $(SURROUNDINGS))

.PHONY: lifecycle
lifecycle: $(VENV)/.dev-stamp $(BUILD) ## run real clusters through random operations and failures (SEED=n replays one, COUNT=n runs n seeds, STEPS=20, SURROUNDINGS=random JOBS=4)
	@exec $(RUN_SUITE) tests.lifecycle $(call seeds,20) $(if $(STEPS),--steps $(STEPS)) \
	  $(if $(SURROUNDINGS),--surroundings $(SURROUNDINGS)) $(if $(JOBS),--jobs $(JOBS))

.PHONY: test-surroundings
test-surroundings: $(VENV)/.dev-stamp $(BUILD) ## test high latency, low bandwidth, firewalls and clock skew in namespaces, as root
	@exec $(RUN_TESTS) -v tests/surroundings $(PYTEST)

.PHONY: cutovers
cutovers: $(VENV)/.dev-stamp $(BUILD) ## migrate from real etcd clusters, first as documented, then under load with random kills (SEED=n replays one, COUNT=n runs n seeds)
	@$(if $(SEED)$(COUNT),,$(RUN_TESTS) -m cutovers tests/manual/test_migrate.py tests/integration/test_second_region.py)
	exec $(RUN_SUITE) tests.robustness.cutover $(call seeds,50)

.PHONY: failovers
failovers: $(VENV)/.dev-stamp $(BUILD) ## run 30 planned and unplanned failovers between two regions, behind HAProxy with an apiserver, as root (SEED=n replays ten, COUNT=n seeds, MEMBERS=n)
	@$(NEED_APISERVER)
	exec $(RUN_SUITE) tests.robustness.failover --apiserver "$(APISERVER)" --members $(or $(MEMBERS),3) $(call seeds,3)

.PHONY: test-recovery
test-recovery: $(VENV)/.dev-stamp $(BUILD) ## move three systemd hosts in namespaces to another subnet, restore them from disk images and run both drills, as root
	@exec $(RUN_TESTS) -xv -m systemd tests/manual/test_recovery.py tests/manual/test_drills.py $(PYTEST)

.PHONY: test-setup
test-setup: $(VENV)/.dev-stamp $(BUILD) ## follow docs/setup.md and standby.md on systemd hosts in namespaces, as root; simulates two years, a host loss and a restore
	@exec $(RUN_TESTS) -xv -m systemd tests/manual/test_setup.py tests/manual/test_standby.py tests/manual/test_sequences.py $(PYTEST)

.PHONY: setup-sequences
setup-sequences: $(VENV)/.dev-stamp $(BUILD) ## run random setup procedures under systemd, as root, then destroy all machines and restore (SEED=n replays one, COUNT=n runs n seeds)
	@exec $(RUN_SUITE) tests.manual.sequences $(call seeds,20)

.PHONY: disasters
disasters: $(VENV)/.dev-stamp $(BUILD) ## put systemd hosts through old copies, partitions, full disks and late returns, as root, typing only what zetcd recover prints (SEED=n replays one, COUNT=n runs n seeds)
	@exec $(RUN_SUITE) tests.manual.sequences --disasters $(call seeds,84)

.PHONY: damage
damage: $(VENV)/.dev-stamp $(BUILD) ## corrupt members' files under load and check that the files are repaired (SEED=n replays one, COUNT=n runs n seeds)
	@exec $(RUN_SUITE) tests.robustness.damage $(call seeds,200)

.PHONY: disk-faults
disk-faults: $(VENV)/.dev-stamp $(BUILD) ## slow, stall and fail real devices under load, with kills and power losses, as root (SEED=n replays one, COUNT=n runs n seeds)
	@exec $(RUN_SUITE) tests.robustness.disk_faults $(call seeds,50)

.PHONY: layouts
layouts: $(VENV)/.dev-stamp $(BUILD) ## compare deployments on slow disks with etcd and the previous release, as root (SEED=n COUNT=n JOBS=2 SYSTEMS="tree etcd" ROW="store=disk" CASE=hiccups KEEP=1)
	@exec $(RUN_SUITE) tests.layouts $(call seeds,30) $(if $(JOBS),--jobs $(JOBS)) \
	  $(if $(SYSTEMS),--systems $(SYSTEMS)) $(addprefix --,$(ROW)) $(if $(CASE),--case $(CASE)) $(if $(KEEP),--keep)

.PHONY: test-sources
test-sources: $(VENV)/.dev-stamp $(BUILD) ## test replication and cutover from etcd 3.5, 3.6, the pinned 3.7, and the current and previous zetcd
	@for version in 3.5 3.6; do
	  ZETCD_TEST_ETCD=$$version $(RUN_TESTS) -m "sources or cutovers or integration" -k "not zetcd_source and not test_member" tests/integration/standby $(PYTEST)
	  ZETCD_TEST_ETCD=$$version $(RUN_SUITE) tests.robustness.cutover $(addprefix --seed ,$(first_seed))
	done
	$(RUN_TESTS) -m "sources or cutovers or integration" tests/integration/standby $(PYTEST)
	exec $(RUN_SUITE) tests.robustness.cutover $(addprefix --seed ,$(first_seed))

.PHONY: test-frameworks
test-frameworks: $(VENV)/.frameworks-stamp $(BUILD) ## count under a shared lock in uvicorn and Gunicorn while requests are abandoned and members are cut off
	@exec $(RUN_TESTS) -v -m frameworks tests/frameworks $(PYTEST)

.PHONY: test-load
test-load: $(VENV)/.dev-stamp $(BUILD) ## run the same bursts and a rolling restart on etcd and on zetcd, and compare latency and memory (MATCH=leases)
	@exec $(RUN_SUITE) tests.differential.load $(if $(MATCH),--match "$(MATCH)")

##@ zetcd's own clients, in clients/

.PHONY: protocol
protocol: $(VENV)/.dev-stamp $(BUILD) ## run the protocol conformance tests against one or all clients (DRIVER="node driver.js" MATCH=watch CLUSTER=1 LOCK=600)
	@exec $(RUN_SUITE) protocol.conformance $(if $(CLUSTER),--cluster) $(if $(LOCK),--lock $(LOCK)) $(addprefix --seed ,$(first_seed)) $(if $(MATCH),--match "$(MATCH)") $(if $(DRIVER),-- $(DRIVER))

.PHONY: test-clients
test-clients: $(VENV)/.dev-stamp $(BUILD) ## run the tests and linters in clients/, and test key and user authentication (part of `make test-all`; MATCH=rust)
	@exec $(RUN_TESTS) -v tests/integration/native_clients $(if $(MATCH),-k "$(MATCH)") $(PYTEST)

.PHONY: test-install
test-install: $(VENV)/.dev-stamp $(BUILD) ## install each client into a new project as its README describes, and run its example (MATCH=rust)
	@exec $(RUN_TESTS) -v -m "built or clients" tests/integration/native_clients $(if $(MATCH),-k "$(MATCH)") $(PYTEST)

##@ Third-party clients and servers

.PHONY: clients
clients: $(VENV)/.dev-stamp $(BUILD) ## test third-party Go, Python, Node.js, Rust and Java clients (some take minutes to build)
	@$(NEED_APISERVER)
	APISERVER="$(APISERVER)" exec $(RUN_TESTS) -m clients -v tests/integration/etcd_api $(PYTEST)

.PHONY: test-s3
test-s3: $(VENV)/.dev-stamp $(BUILD) ## run the archive's tests on SeaweedFS, a real S3 server (WEED=path to weed; otherwise micromamba installs it)
	@weed="$${WEED:-$(CURDIR)/build/seaweedfs/bin/weed}"
	[ -x "$$weed" ] || micromamba create -y -q -p "$(CURDIR)/build/seaweedfs" -c conda-forge seaweedfs
	WEED="$$weed" exec $(RUN_TESTS) tests/integration/test_backup_s3.py $(PYTEST)

##@ Console and Kubernetes

.PHONY: test-console
test-console: $(VENV)/.dev-stamp $(BUILD) ## test the console in Chromium, and lint it (part of `make test-all`; needs chromium and Node.js)
	@exec $(RUN_TESTS) tests/console $(PYTEST)

.PHONY: console-pictures
console-pictures: $(VENV)/.dev-stamp ## save screenshots of every console page in build/, and update the ones in the manual
	@exec $(BIN)/python -m tests.console.pictures

.PHONY: charts
charts: $(VENV)/.dev-stamp ## check the Helm charts, shell scripts and the CI workflow (part of `make test-all`; micromamba installs the tools)
	@$(NEED_HELM)
	actionlint .github/workflows/*.yml
	exec $(BIN)/python -m pytest -n $(or $(JOBS),3) -m charts tests/charts $(PYTEST)

.PHONY: test-compose
test-compose: $(VENV)/.dev-stamp ## run Compose services and Patroni on the built image with containerd, as root
	@exec $(BIN)/python -m pytest -v -m compose tests/compose $(PYTEST)

.PHONY: test-vm
test-vm: $(VENV)/.dev-stamp ## run init, Docker Compose and an upgrade on an emulated Debian machine, as root (MATCH=upgrade)
	@exec $(BIN)/python -m pytest -v -m vm tests/vm $(if $(MATCH),-k "$(MATCH)") $(PYTEST)

.PHONY: test-kubernetes
test-kubernetes: $(VENV)/.dev-stamp ## run the scenarios on a real Kubernetes cluster in local Linux namespaces, as root (MATCH=chart)
	@exec $(BIN)/python -m pytest -v -m kubernetes tests/kubernetes $(if $(MATCH),-k "$(MATCH)") $(PYTEST)

##@ Benchmarks

.PHONY: bench
bench: $(VENV)/.bench-stamp ## compare latency under load with etcd; takes twenty minutes (SETUPS=three ROUNDS=1; WORKLOADS="put-100 get-100" for closed loops)
	@$(PREFER_COMPILED)
	exec $(RUN_BENCH) $(if $(WORKLOADS),short $(WORKLOADS),curve $(SETUPS)) $(if $(ROUNDS),--rounds $(ROUNDS))

# The other tools are checked in Python, which first takes a minute to set up.
.PHONY: check-compiler
check-compiler:
	@command -v cc >/dev/null || { echo "zetcd: delaying fsync needs a C compiler; as root: apt install gcc python3-dev" >&2; exit 1; }

.PHONY: bench-sweep
bench-sweep: $(if $(filter fsync,$(SWEEP)),check-compiler) $(VENV)/.bench-stamp ## measure slow disks: SWEEP=fsync plots throughput against fsync latency in five minutes; as root, the default also stalls devices (SWEEP=--help)
	@$(BIN)/python -m bench check $(SWEEP_KIND)
	$(PREFER_COMPILED)
	exec $(RUN_BENCH) $(SWEEP_KIND) $(filter-out fsync,$(SWEEP))

.PHONY: bench-release
bench-release: $(VENV)/.bench-stamp $(BUILD) ## measure and publish every figure of the README and performance.md, as root; takes an hour, and resumes if run again (PARTS="sweep fsync")
	@$(NEED_APISERVER)
	exec $(RUN_BENCH) release --program "$(APISERVER)" $(PARTS)

.PHONY: bench-production
bench-production: $(VENV)/.bench-stamp ## compare with etcd on busy cores, long lists and, as root, suddenly slow disks; takes ten minutes (PARTS="one lists" ROUNDS=1)
	@$(PREFER_COMPILED)
	exec $(RUN_BENCH) production $(PARTS) $(if $(ROUNDS),--rounds $(ROUNDS))

.PHONY: bench-apiserver
bench-apiserver: $(VENV)/.bench-stamp ## measure a real kube-apiserver on zetcd and on etcd (APISERVER=its path; otherwise micromamba installs it)
	@$(NEED_APISERVER)
	$(PREFER_COMPILED)
	exec $(RUN_BENCH) apiserver --program "$(APISERVER)" $(if $(ROUNDS),--rounds $(ROUNDS))

.PHONY: bench-control-plane
bench-control-plane: $(VENV)/.bench-stamp ## find the slowest disk on which a Kubernetes control plane stays up, as root; takes twenty minutes (DELAYS="500 1000"; APISERVER as above)
	@$(NEED_APISERVER)
	$(PREFER_COMPILED)
	exec $(RUN_BENCH) control_plane --program "$(APISERVER)" $(if $(DELAYS),--delays $(DELAYS))

.PHONY: bench-standby
bench-standby: $(VENV)/.bench-stamp ## measure standby lag, cutover pause, pass-through and region switchover; takes five minutes (APISERVER as above)
	@$(NEED_APISERVER)
	$(PREFER_COMPILED)
	exec $(RUN_BENCH) standby --program "$(APISERVER)"

.PHONY: bench-distance
bench-distance: $(VENV)/.bench-stamp ## compare request and catch-up times with etcd for members 80 ms apart, as root; takes three minutes
	@$(PREFER_COMPILED)
	exec $(RUN_BENCH) distance

.PHONY: soak
soak: $(VENV)/.bench-stamp ## run a real kube-apiserver, clients and faults for two hours, and plot resource growth (MINUTES=10; APISERVER as above)
	@$(NEED_APISERVER)
	$(PREFER_COMPILED)
	exec $(RUN_BENCH) soak --program "$(APISERVER)" $(if $(MINUTES),--minutes $(MINUTES))

# --- Setup. These rules are idempotent, and run again when a stamp file is older than its inputs. ---
# The lock files are complete. Without --no-deps, Debian 12's pip can ignore the pin for a package with extras.
# Most modules of the development tools are never imported, so --no-compile leaves their bytecode to Python.

$(VENV)/.run-stamp: requirements.lock pyproject.toml hatch_build.py $(wildcard zetcd/gateway/etcd/proto/*.proto) | $(BIN)/python
	@echo "zetcd: installing what it needs to run into $(VENV)"
	$(PIP) install --no-deps --require-hashes --requirement requirements.lock
	$(PIP) install --no-deps --no-build-isolation --editable .
	touch $@

$(VENV)/.dev-stamp: requirements-dev.lock $(VENV)/.run-stamp
	@echo "zetcd: installing what its tests need into $(VENV)"
	$(PIP) install --no-compile --no-deps --require-hashes --requirement requirements-dev.lock
	touch $@

$(VENV)/.bench-stamp: requirements-bench.lock $(VENV)/.run-stamp
	@echo "zetcd: installing what its benchmark needs into $(VENV)"
	$(PIP) install --no-deps --require-hashes --requirement requirements-bench.lock
	touch $@

$(VENV)/.frameworks-stamp: requirements-frameworks.lock $(VENV)/.dev-stamp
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

# Install only wheels and prefer the oldest Python, because old releases have no wheels for newer Pythons and fail to
# build on them.
$(LOWEST)/.stamp: pyproject.toml requirements-dev.lock | $(VENV)/.run-stamp
	@echo "zetcd: installing the lowest versions into $(LOWEST)"
	python=$(BIN)/python
	if python3.11 -c 'import ensurepip' 2>/dev/null; then python=python3.11; fi
	$$python -m venv --clear $(LOWEST)
	$(BIN)/python tools/lowest.py > $(LOWEST)/requirements.txt
	$(LOWEST)/bin/python -m pip --disable-pip-version-check --quiet install --no-compile --only-binary :all: --requirement $(LOWEST)/requirements.txt
	touch $@

$(NEWEST)/.stamp: requirements-dev.lock | $(VENV)/.run-stamp
	@echo "zetcd: installing Python $(NEWEST_PYTHON) and the dependencies into $(NEWEST)"
	python=python$(NEWEST_PYTHON)
	if ! $$python -c 'import ensurepip' 2>/dev/null; then
	  python="$(CURDIR)/build/python/bin/python$(NEWEST_PYTHON)"
	  [ -x "$$python" ] || micromamba create -y -q -p "$(CURDIR)/build/python" -c conda-forge python=$(NEWEST_PYTHON)
	fi
	"$$python" -m venv --clear $(NEWEST)
	$(NEWEST)/bin/python -m pip --disable-pip-version-check --quiet install --no-compile --no-deps --require-hashes --requirement requirements-dev.lock
	touch $@

# File times show neither a deleted file nor a change of flags or tools, so this rule always runs. With the cache, it
# takes seconds. It leaves an identical build in place, because running tests may be using that build.
.PHONY: $(RELEASE)/.stamp
$(RELEASE)/.stamp: $(VENV)/.dev-stamp
	@headers="import os, sysconfig, sys; sys.exit(not os.path.exists(sysconfig.get_path('include') + '/Python.h'))"
	if ! command -v cc >/dev/null || ! $(BIN)/python -c "$$headers"; then
	  if [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
	    echo "zetcd: installing a C compiler and Python's headers"
	    apt-get update -qq
	    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends gcc libc6-dev python3-dev >/dev/null
	  else
	    echo "zetcd: a C compiler and Python's headers are needed; as root: apt-get install gcc libc6-dev python3-dev" >&2
	    exit 1
	  fi
	fi
	mkdir -p build dist
	built=$$(mktemp -d build/wheel.XXXXXX)
	trap 'rm -rf "$$built"' EXIT
	env -u PYTHONPATH PYTHONHASHSEED=0 ZETCD_COMPILE=1 ZETCD_LIBRARIES="$(ZETCD_BUILD_CACHE)" \
	  $(BIN)/python -m hatchling build --target wheel --directory "$$built" 2>&1 | sed -u "/^build.wheel/d; /warning: Treating generator/d"
	if [ ! -e $@ ] || ! diff -rq "$$built" build/wheel >/dev/null 2>&1; then
	  rm -rf $@ $(RELEASE) build/wheel
	  install -D -m 644 -t build/wheel "$$built"/*.whl
	  $(BIN)/python -m zipfile -e build/wheel/*.whl $(RELEASE)
	  touch $@
	fi
	rm -f dist/*.whl
	cp build/wheel/*.whl dist/

$(BIN)/python:
	@python=
	# Prefer the system Python if it can create virtual environments. Distributions build it with profile-guided
	# optimization, which reduces single-client put latency by 5 to 8%.
	if /usr/bin/python3 -c 'import sys, ensurepip, venv; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; then
	  python=/usr/bin/python3
	fi
	for candidate in python3 python3.14 python3.13 python3.12 python3.11; do
	  if [ -z "$$python" ] && command -v "$$candidate" >/dev/null \
	    && "$$candidate" -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; then
	    python=$$candidate
	  fi
	done
	if [ -z "$$python" ]; then
	  echo "zetcd: Python 3.11 or newer is needed; found: $$(python3 --version 2>&1 || true)" >&2
	  exit 1
	fi
	if ! "$$python" -c 'import ensurepip, venv' 2>/dev/null; then
	  if [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
	    echo "zetcd: installing python3-venv, which this system lacks"
	    apt-get update -qq
	    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends python3-venv >/dev/null
	  else
	    echo "zetcd: $$python cannot make virtual environments; as root: apt-get install python3-venv" >&2
	    exit 1
	  fi
	fi
	echo "zetcd: creating $(VENV)" >&2
	rm -rf $(VENV)
	"$$python" -m venv $(VENV)
