# Every target first sets up what it needs. Later runs reuse that setup.
# Settings: FLOWPLANE_HOME (state), FLOWPLANE_CACHE (downloads), and the ports FLOWPLANE_WEB_PORT,
# FLOWPLANE_WEB_TLS_PORT and FLOWPLANE_STORE_PORT. Tests only: FLOWPLANE_TEST_KUBECONFIG (tools/testbed/__init__.py).

ifeq ($(OS),Windows_NT)
$(error Flowplane needs Linux: run it in WSL 2. docs/start/demo.md shows how, under 'macOS and Windows')
else ifneq ($(shell uname -s),Linux)
$(error Flowplane needs Linux: run it in a Linux container. docs/start/demo.md shows how, under 'macOS and Windows')
endif

PYTHON ?= python3
BIN := .venv/bin
SETUP := $(PYTHON) -m embedded.setup $(if $(filter command,$(origin PYTHON)),--this-python)
EMBEDDED := $(BIN)/python -m embedded
TESTBED := $(BIN)/python -m tools.testbed
PYTEST := $(BIN)/python -m tools.testbench -- $(BIN)/python -m pytest
# With FLOWPLANE_TEST_KUBECONFIG set, tests run on that cluster instead of the testbed.
PYTEST_ON_KUBERNETES = $(if $(FLOWPLANE_TEST_KUBECONFIG),,$(TESTBED) around -- )$(PYTEST)
RUN_SUITES := exec $(BIN)/python -m tests.runner
refuse_args = $(if $(ARGS),$(error $@ takes no ARGS. Select tests with `make test ARGS=...` or `make test-engine ARGS=...`))
MANUAL := $(EMBEDDED) detached -- env PYTHONPATH=engine:client $(BIN)/python -m tools.manual
PLUGINS ?= $(HOME)/.terraform.d/plugins
PROVIDER_VERSION := 0.2.0
COVERAGE := $(BIN)/python -m coverage
UV_COMPILE := $(BIN)/uv pip compile --quiet --universal --generate-hashes --python-version 3.11 --no-header \
	--no-emit-index-url --no-emit-find-links

# Container images often set this, and then every run of pytest compiles all tests again.
unexport PYTHONDONTWRITEBYTECODE

# WSL has the machine's name in NAME, so only the command line counts.
CHOSEN := $(if $(filter command,$(origin NAME)),$(NAME))
# `make help` lists the targets with ##. Those with #: are in `make help ALL=1`, or in the list of their group.
DESCRIBED := $(shell sed -n 's/^\([a-z0-9-]*\):.* .[\x23:] .*/\1/p' Makefile)
UNLISTED := setup test-changed testbed-build drill-region static-stability
names_in = $(patsubst $(1)-%,%,$(filter $(1)-%,$(DESCRIBED)))
list_group = awk -F ':.* \043: ' '/^$(1)-[a-z0-9-]+:.* \043: / { sub(/^$(1)-/, ""); printf "  make $(1) NAME=%-18s %s\n", $$1, $$2 }' Makefile

# Runs the target of a group that NAME chooses, or else lists the names.
define run_chosen
$(if $(filter-out $(call names_in,$(1)),$(CHOSEN)),\
	@$(call list_group,$(1)); $(if $(filter-out list,$(CHOSEN)),echo "There is no NAME=$(CHOSEN). Choose one of these names." >&2; exit 2),\
	+@$(MAKE) --no-print-directory $(addprefix $(1)-,$(CHOSEN)))
endef

# Without these two checks, a slip would start hours of the wrong work.
ifneq ($(and $(CHOSEN),$(filter test test-engine test-promises coverage,$(MAKECMDGOALS))),)
$(error Only test-all, bench and chaos take a NAME. For one suite, use `make test-all NAME=$(CHOSEN)`)
endif
WITHOUT_NAME := $(filter-out $(DESCRIBED) $(UNLISTED),$(filter list $(call names_in,bench) $(call names_in,chaos) $(call names_in,test),$(MAKECMDGOALS)))
ifneq ($(WITHOUT_NAME),)
$(error There is no target $(WITHOUT_NAME). Did you mean NAME=$(firstword $(WITHOUT_NAME))?)
endif

.DEFAULT_GOAL := help
.PHONY: $(DESCRIBED) $(UNLISTED)

help: ## List the common targets (ALL=1: also the others)
	@awk -F ':.* #[#:] ' '/^[a-z0-9-]+:.* $(if $(ALL),#[#:],##) / && !/^(bench|chaos)-/ { printf "  make %-$(if $(ALL),20,13)s %s\n", $$1, $$2 }' Makefile

demo: setup ## Run the demo from sign-up to fulfilled orders, then serve until Ctrl-C (ONCE=1: exit after the summary)
	@exec $(EMBEDDED) demo $(if $(ONCE),--once)

demo-down: setup ## Stop everything, engines included (PURGE=1: remove the state as well)
	@exec $(EMBEDDED) down $(if $(PURGE),--purge)

backup: setup ## Back up the demo's database and secrets (TO=FILE: a new file)
	@$(if $(TO),,$(error Missing TO. Usage: make backup TO=FILE))exec $(EMBEDDED) backup --to "$(TO)"

restore: setup ## Restore such a backup (FROM=FILE; IDENTITY=FILE: the private key, if the original state directory is lost)
	@$(if $(FROM),,$(error Missing FROM. Usage: make restore FROM=FILE))exec $(EMBEDDED) restore --from "$(FROM)" \
		$(if $(IDENTITY),--identity "$(IDENTITY)")

engine: setup ## Run a standalone workflow engine until Ctrl-C (DATA=FOLDER: its data directory; ARGS=--help)
	@release=$$($(EMBEDDED) engine-release) && exec "$$release/flowplane-engine" --data "$(or $(DATA),build/engine)" $(ARGS)

kafka: setup-servers #: Run a Kafka broker on loopback until Ctrl-C, for the example (PORT=9092; needs Java and Maven)
	@cd engine && exec "$(CURDIR)/$(BIN)/python" -m tests.servers.kafka --port $(or $(PORT),9092)

engine-release: setup #: Install the engine's release under FLOWPLANE_CACHE, and print its folder
	@exec $(EMBEDDED) engine-release --log-server=auto $(ARGS)

wheel: setup ## Build the wheels of Flowplane and its client into dist/
	@rm -f dist/flowplane-*.whl dist/flowplane_client-*.whl
	PATH="$(CURDIR)/$(BIN):$$PATH" $(BIN)/python -m hatchling build --target wheel
	cd client && ../$(BIN)/python -m hatchling build --target wheel --directory ../dist

release: setup-release #: Build wheels, images, charts and the provider into dist/release, with SBOMs and checksums (root; TAG=v1.2.3; ARGS=--help)
	@exec $(BIN)/python -m tools.release $(if $(TAG),--tag "$$TAG") $(ARGS)

outdated: setup-release #: Report advisories and outdated pins (ARGS: options for OSV-Scanner)
	@exec $(BIN)/python -m tools.release.report $(ARGS)

terraform-provider: setup-provider #: Build the provider for Terraform and OpenTofu, and install it for this user
	cd terraform && CGO_ENABLED=0 ../$(BIN)/go build -trimpath -buildvcs=false -gcflags=all=-dwarf=false -o \
		"$(PLUGINS)/flowplane.local/flowplane/flowplane/$(PROVIDER_VERSION)/$$(../$(BIN)/go env GOOS)_$$(../$(BIN)/go env GOARCH)/"

contract: setup-development #: Export the routes that the engine declares, for the control plane and for the node
	@mkdir -p build
	PYTHONPATH=engine $(BIN)/python -m flowplane_engine.contract_file > build/contract.json
	@mv build/contract.json provisioning/workflows/contract.json
	PYTHONPATH=engine $(BIN)/python -m flowplane_engine.contract_file --view-routes > build/view_routes.json
	@mv build/view_routes.json engine/flowplane_engine/protocol/routes/

shell: setup #: Open a Django shell in the demo's environment
	@exec $(EMBEDDED) run --role owner -- $(BIN)/python manage.py shell

setup:
	@$(SETUP) embedded

# embedded/setup.py lists the purposes.
setup-%:
	@$(SETUP) $*

check: setup-check ## Check formatting, lint, types, import contracts, workflows, migrations and the manual
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	@$(MAKE) --no-print-directory --jobs=2 --output-sync check-types check-migrations check-engine-types check-manual check-structure

.PHONY: check-types check-engine-types check-structure check-migrations check-manual
check-types:
	$(EMBEDDED) detached -- $(BIN)/mypy

check-engine-types:
	cd engine && ../$(BIN)/mypy

check-structure:
	PYTHONPATH=engine:client $(BIN)/lint-imports
	! "$$($(BIN)/go env GOROOT)/bin/gofmt" -l terraform 2>&1 | grep .
	$(BIN)/actionlint .github/workflows/*.yml

check-migrations:
	$(EMBEDDED) detached -- $(BIN)/python -W ignore::RuntimeWarning manage.py makemigrations --check --dry-run
	$(PYTEST) --quiet tests/architecture/test_migrations.py

check-manual:
	$(MANUAL) --check

docs: setup-development ## Generate the reference from the code, and build the manual's site (`make docs-serve` also serves it)
	$(MANUAL)

docs-serve: docs #: Serve that site on loopback until Ctrl-C (PORT=8000)
	@exec $(BIN)/python -m http.server --bind 127.0.0.1 --directory build/manual/site $(or $(PORT),8000)

test: setup-development ## Run the quick tests, on real servers and engines (ARGS='-k name': selected control plane tests of any suite)
ifdef ARGS
	@echo "Not run: the tests of the engine (make test-engine ARGS=...) and of Kubernetes (make test-kubernetes ARGS=...)."
	$(PYTEST) -m "not chaos and not kubernetes" -n $(or $(WORKERS),0) $(ARGS)
else
	@$(RUN_SUITES) quick
endif

test-promises: ## Run the few long tests that guard the promises, as .ci/run does (root)
test-product: #: Run the longer journeys through the whole product, its wheel and its commands
test-faults: #: Run the tests with kills, damage and outages (Linux 6.5, user namespaces)
test-servers: #: Run the tests with outside servers and tools (Java, Maven)
test-browser: #: Run the tests of the console in Chromium
test-promises test-product test-faults test-servers test-browser: setup-development
	@$(refuse_args)$(RUN_SUITES) $(@:test-%=%)

test-all: setup-development ## Run the quick tests and all long suites (root; NAME=product, faults, servers, browser or kubernetes: only that suite)
	@$(refuse_args)$(RUN_SUITES) $(or $(CHOSEN),all)

test-changed: setup-development
	@echo "Warning: test-changed no longer remembers earlier runs, and runs all long suites." >&2
	@$(refuse_args)$(RUN_SUITES) product faults servers browser kubernetes

test-kubernetes: setup-kubernetes #: Run the Kubernetes tests on the testbed (root)
ifdef ARGS
	$(PYTEST_ON_KUBERNETES) -m "kubernetes and not chaos" $(ARGS)
else
	@$(RUN_SUITES) kubernetes
endif

test-engine: $(if $(ARGS),setup-development,setup-faults setup-servers) ## Run the engine's tests of all suites (ARGS=tests/core: a selection)
	cd engine && "$(CURDIR)/$(BIN)/python" -m pytest -m "not chaos" -n $(or $(WORKERS),$(if $(ARGS),0,3)) $(ARGS)

coverage: setup-development ## Report the line and branch coverage of the quick tests (SUITES='quick faults': of these)
	@rm -rf build/coverage
	@$(COVERAGE) run -m tests.runner $(or $(SUITES),quick)
	@$(COVERAGE) combine --quiet
	@$(COVERAGE) json --quiet -o - | $(BIN)/python -m tests.runner.branches
	@$(COVERAGE) html

test-kubernetes-long: setup-kubernetes setup-servers #: Run the slow Kubernetes tests, with Flowplane itself in pods
	@# The testbed has no way to Maven's repository.
	cd engine && "$(CURDIR)/$(BIN)/python" -c 'from tests.servers.kafka import provide_kafka; provide_kafka()'
	$(if $(FLOWPLANE_TEST_KUBECONFIG),,$(TESTBED) around --product -- )$(PYTEST) \
		-m "kubernetes and chaos" --ignore tests/provisioning/backends/faults \
		--ignore tests/provisioning/backends/kubernetes/test_kubernetes_kills.py \
		--ignore tests/provisioning/backends/kubernetes/test_kubernetes_histories.py $(ARGS)

chaos-k8s: chaos-k8s-simulated chaos-k8s-engines chaos-k8s-histories #: Test region faults, worker crashes and the engine's faults, on the testbed (root; 40 minutes)

# These tests kill and freeze Kubernetes components, so they always start their own testbed.
chaos-k8s-simulated chaos-k8s-engines chaos-k8s-histories: export FLOWPLANE_TEST_KUBECONFIG =

chaos-k8s-simulated: setup-kubernetes #: Run the first part of NAME=k8s: faults, with simulated pods
	$(TESTBED) around --tier simulated -- $(PYTEST) \
		--timeout 1200 tests/provisioning/backends/faults $(ARGS)

chaos-k8s-engines: setup-kubernetes #: Run the second part of NAME=k8s: killed workers, with real engines
	$(TESTBED) around -- $(PYTEST) tests/provisioning/backends/kubernetes/test_kubernetes_kills.py \
		tests/provisioning/backends/kubernetes/test_kubernetes_waves.py $(ARGS)

chaos-k8s-histories: setup-kubernetes setup-faults #: Run the third part of NAME=k8s: the engine's faults, in pods (SEED=1, KILLS=50)
	$(TESTBED) around --tier node -- $(PYTEST) -s tests/provisioning/backends/kubernetes/test_kubernetes_histories.py $(ARGS)

testbed-build: setup-kubernetes
	$(TESTBED) build

testbed-up: setup-kubernetes #: Start the Kubernetes testbed (TIER=control, simulated, node, all or packaged)
	@exec $(TESTBED) up $(TIER)

testbed-down: setup-development #: Stop the testbed and delete its state
	@exec $(TESTBED) down

testbed-status: setup-development #: Show the testbed's running components, their addresses and memory use
	@exec $(TESTBED) status

chaos-engine: setup-faults setup-servers #: Check the engine under random faults, alone and in a cluster (SEED=1, KILLS=1000)
	cd engine && "$(CURDIR)/$(BIN)/python" -m pytest -m chaos -rP --ignore tests/core/combined $(ARGS)

chaos-models: setup-development #: Compare 10,000 generated models with the reference interpreter (MODEL_SEED=7: one model)
	cd engine && "$(CURDIR)/$(BIN)/python" -m pytest -m chaos -n 2 --dist worksteal tests/core/combined $(ARGS)

chaos: $(if $(CHOSEN),,setup-faults setup-servers) ## Run the main crash tests (root; three hours; SEED=1; NAME=engine: one crash test; NAME=list: all names)
ifeq ($(CHOSEN),)
	@$(MAKE) --jobs=2 --keep-going chaos-moves chaos-pairs chaos-product chaos-engine chaos-kills chaos-cases chaos-models chaos-nodes chaos-releases chaos-waves
else
	$(call run_chosen,chaos)
endif

chaos-kills: setup-development #: Kill a worker at every point of every reconciliation
	$(PYTEST) -n 2 --dist worksteal --every-kill --timeout 1800 tests/provisioning/test_kills.py $(ARGS)

chaos-cases: setup-faults setup-servers setup-browser #: Run the control plane's slow cases that have no name of their own
	$(PYTEST) -n 2 -m "chaos and not kubernetes" \
		$(patsubst %,--ignore tests/e2e/test_%.py,closing fleet_upgrade growth moves pairs releases samples) \
		$(patsubst %,--ignore tests/provisioning/%.py,test_kills waves/test_crashes backends/local/test_local_replicated_engines) $(ARGS)

chaos-nodes: setup-development #: Test local clusters of several nodes, their growth, and the closing of an organization
	$(PYTEST) -m "chaos and not kubernetes" tests/provisioning/backends/local/test_local_replicated_engines.py \
		tests/e2e/test_growth.py tests/e2e/test_closing.py $(ARGS)

chaos-releases: setup-development #: Upgrade clusters from the engine's previous release and back, under load (needs git history)
	$(PYTEST) tests/e2e/test_releases.py $(ARGS)

chaos-waves: setup-development #: Kill the clock process during fleet upgrades of simulated and real engines
	$(PYTEST) -m chaos tests/e2e/test_fleet_upgrade.py tests/provisioning/waves/test_crashes.py $(ARGS)

chaos-samples: setup-servers #: Install each client, and run its sample and its worker guide (needs Java, Maven and Node.js)
	$(PYTEST) -m chaos tests/e2e/test_samples.py tests/e2e/test_worker_guides.py $(ARGS)

chaos-product: setup-development #: Kill the product's processes at random, under load (SEED=1)
	$(BIN)/python -m tools.bench.chaos $(if $(SEED),--seed $(SEED))

chaos-moves: setup-development #: Move clusters between regions under load, with a crash at each step
	$(PYTEST) -s -m chaos tests/e2e/test_moves.py $(ARGS)

chaos-pairs: setup-development #: Run each operation against each fault, and check what Flowplane reports (root; ARGS='-k move')
	$(PYTEST) -s tests/e2e/test_pairs.py $(ARGS)

drill-region: chaos-region
chaos-region: setup-development #: Lose a region under load, and measure its recovery (N=20: clusters; 5 minutes)
	@$(BIN)/python -m tools.bench.region_drill $(if $(N),--clusters $(N))

static-stability: chaos-static-stability
chaos-static-stability: setup-development #: Test engines with the control plane stopped for half an hour, under load
	$(PYTEST) -s --off-seconds 1800 tests/e2e/test_static_stability.py

screenshots: setup-browser #: Regenerate the screenshots in docs/images
	$(BIN)/python -m tools.screenshots.tour

bench: $(if $(CHOSEN),,bench-product bench-queue bench-engine bench-doors) ## Run the four main benchmarks (two idle cores; 90 minutes; NAME=view: one benchmark; NAME=list: all names)
ifneq ($(CHOSEN),)
	$(call run_chosen,bench)
endif

endurance: setup-development #: Hold three nodes under load and faults, and check that nothing is lost or grows (an hour; ARGS=--help)
	@exec $(BIN)/python -m tools.bench.endurance $(ARGS)

bench-tests: setup #: Compare the CPU time of `make test` with that of release 0.3.0 (git history; 25 minutes a pair; PAIRS=1)
	@$(BIN)/python -m tools.bench.quick_tests $(PAIRS)

bench-product: setup-development #: Measure the time to a healthy cluster, an idle reconciliation and memory use (about 10 minutes)
	$(BIN)/python -m tools.bench.figures

bench-first-demo: setup #: Time the first demo with empty caches, beside that of 0.2.0 (git history, Python 3.11 or 3.12; 12 minutes)
	@$(BIN)/python -m tools.bench.first_demo

bench-first-work: setup-browser #: Time the way from sign-up to a completed instance in a browser (2 minutes)
	@$(BIN)/python -m tools.bench.first_work

bench-queue: setup-development #: Compare the queue with bare Celery and procrastinate (about 10 minutes)
	$(BIN)/python -m tools.bench.queue

bench-engine: setup-development #: Measure the engine against its targets and peers (git history, Java, Maven; about 40 minutes; ARGS=--help: parts)
	@$(BIN)/python -m tools.bench.engine $(ARGS)

bench-camunda7: setup-development #: Compare external tasks with Camunda 7.24.0, which NAME=engine also does (Java, Maven; ARGS='--seconds 10')
	@$(BIN)/python -m tools.bench.engine --only camunda7 $(ARGS)

bench-cells: setup-development #: Compare several cells with one, and a caller's latency with its floor, which NAME=engine also does (15 minutes)
	@$(BIN)/python -m tools.bench.engine --only cells,cell-quota,latency $(ARGS)

bench-growth: setup-development #: Compare the engine's CPU time at 1x and 10x the items of each collection (2 minutes; ARGS=join: some)
	@cd engine && ../$(BIN)/python -u -m benchmark.growth $(ARGS)

bench-view: setup-development #: Measure the console's pages and the engine's view against their targets
	@$(BIN)/python -m tools.bench.view $(ARGS)

bench-events: setup-servers #: Measure outside events, their graph and tracing against their targets (ARGS='--events 50000')
	@$(BIN)/python -m tools.bench.events $(ARGS)

bench-releases: setup-development #: Compare intake, CPU and memory with engine 1.7.0, and measure a backup (git history; 13 minutes; ARGS='--beside=COMMIT --only costs')
	@$(BIN)/python -m tools.bench.releases $(ARGS)

bench-job-limits: setup-development #: Check on three nodes that job limits hold and are used, also through a failover (3 minutes)
	@PYTHONPATH=engine $(BIN)/python -m tools.bench.engine_inside.job_limits $(ARGS)

bench-billing: setup-development #: Measure the invoice run and the storage of usage against their targets (N=10000: invoices)
	@$(BIN)/python -m tools.bench.billing $(N)

bench-operator: setup-development #: Compare the operator site's pages at 100 and 10,000 clusters (2 minutes)
	@$(BIN)/python -m tools.bench.operator_pages

bench-neighbours: setup-development #: Compare an organization's requests alone and beside hung clusters or a busy organization (4 minutes; ARGS='--rounds 2')
	@$(BIN)/python -m tools.bench.neighbours $(ARGS)

bench-doors: setup-development #: Compare the REST API with a minimal baseline, at a million clusters (ROWS=1000000; half an hour; ARGS=--beside=COMMIT)
	$(BIN)/python -m tools.bench.api $(if $(ROWS),--rows $(ROWS)) $(ARGS)

bench-installation: setup-development #: Time the backup and restore of Flowplane's database (N=10000: clusters)
	$(BIN)/python -m tools.bench.installation $(N)

bench-k8s: setup-bench #: Compare provisioning on Kubernetes with `helm install` (root; 2 minutes; ARGS='--figure burst' takes 15, `fair` 1, and `fleet` with N=1000 over 30)
	$(BIN)/python -m tools.bench.k8s $(if $(N),--tenants $(N)) $(ARGS)

bench-k8s-fleet: setup-bench #: Measure 8,000 idle tenants in two regions (root; an hour and a half)
	$(BIN)/python -m tools.bench.k8s --figure fleet --regions 2 --tenants 8000 --steps --minutes 10 --budget 300 $(ARGS)

format: setup-development ## Format the code and apply lint fixes
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

lock: setup-development lock-programs #: Regenerate the lock files (UPGRADE=1: with the newest versions)
	for name in engine log-server conformance client runtime embedded development bench peers camunda7-clients; do $(UV_COMPILE) $(if $(UPGRADE),--upgrade) \
		requirements/$$name.in --output-file requirements/$$name.txt || exit 1; done
	PATH="$(CURDIR)/$(BIN):$$PATH" $(BIN)/python -m tools.front_end

lock-programs: setup-wheels #: Add what requirements/programs.lock lacks, such as a platform (UPGRADE=1: take the newest versions)
	$(BIN)/python -m embedded.installing.conda_forge $(if $(UPGRADE),upgrade,lock) requirements/programs.lock
