# Every target sets up what it needs first; a second run finds it in place.
# Settings: FLOWPLANE_HOME (state), FLOWPLANE_CACHE (downloads), and the ports FLOWPLANE_WEB_PORT,
# FLOWPLANE_WEB_TLS_PORT and FLOWPLANE_STORE_PORT. Tests only: FLOWPLANE_TEST_KUBECONFIG (docs/testing.md).

PYTHON ?= python3
BIN := .venv/bin
SETUP := $(PYTHON) -m embedded.setup
EMBEDDED := $(BIN)/python -m embedded
TESTBED := $(BIN)/python -m testbed
PYTEST := $(EMBEDDED) bench -- $(BIN)/python -m pytest
# With FLOWPLANE_TEST_KUBECONFIG set, tests run on that cluster instead of one of our own.
PYTEST_ON_KUBERNETES = $(if $(FLOWPLANE_TEST_KUBECONFIG),,$(TESTBED) around -- )$(PYTEST) $(call report,kubernetes)
# Many tests wait for processes, so there are more workers than cores. A selection runs in one process.
WORKERS = $(if $(ARGS),0,4)
# How much of the Kubernetes tests `make test` runs: smoke or changed.
KUBERNETES = smoke
REPORTS := build/test-reports
report = $(if $(ARGS),,--junit-xml "$(CURDIR)/$(REPORTS)/$(1).xml")
UV_COMPILE := $(BIN)/uv pip compile --quiet --universal --generate-hashes --python-version 3.11 --no-header \
	--no-emit-index-url --no-emit-find-links

# Container images often set this, and then every run of pytest compiles all tests again.
unexport PYTHONDONTWRITEBYTECODE

.DEFAULT_GOAL := help
.PHONY: help demo demo-down backup restore shell setup setup-development setup-bench check test screenshots bench
.PHONY: engine engine-release chaos-engine test-engine test-here test-kubernetes test-kubernetes-long testbed-up testbed-down testbed-status
.PHONY: test-kubernetes-smoke test-kubernetes-changed testbed-build chaos-kills chaos-product
.PHONY: bench-product bench-queue bench-engine bench-doors bench-installation bench-k8s bench-k8s-fleet \
	chaos chaos-k8s chaos-k8s-simulated chaos-k8s-engines static-stability format lock

help: ## Say what there is to make
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

demo: setup ## From sign-up to fulfilled orders, then serve until Ctrl-C (ONCE=1: end after the summary)
	@exec $(EMBEDDED) demo $(if $(ONCE),--once)

demo-down: setup ## Stop everything, engines included (PURGE=1: remove the state as well)
	@exec $(EMBEDDED) down $(if $(PURGE),--purge)

backup: setup ## Back up the demo's database and secrets (TO=FILE: a new file)
	@$(if $(TO),,$(error Say where to: make backup TO=FILE))exec $(EMBEDDED) backup --to "$(TO)"

restore: setup ## Restore them (FROM=FILE; IDENTITY=FILE: the key, when the home that made the backup is gone)
	@$(if $(FROM),,$(error Say what from: make restore FROM=FILE))exec $(EMBEDDED) restore --from "$(FROM)" \
		$(if $(IDENTITY),--identity "$(IDENTITY)")

engine: setup ## A workflow engine by itself, until Ctrl-C (DATA=FOLDER: where it keeps its data; ARGS=--help)
	@release=$$($(EMBEDDED) engine-release) && exec "$$release/flowplane-engine" --data "$(or $(DATA),build/engine)" $(ARGS)

engine-release: setup ## Install the engine's release below FLOWPLANE_CACHE, and print its folder
	@exec $(EMBEDDED) engine-release $(ARGS)

shell: setup ## A Django shell in the demo's environment
	@exec $(EMBEDDED) run --role owner -- $(BIN)/python manage.py shell

setup:
	@$(SETUP) embedded

setup-development:
	@$(SETUP) development

setup-bench:
	@$(SETUP) bench

check: setup-development ## Format, lint, types, import contracts, missing and unsafe migrations
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(EMBEDDED) detached -- $(BIN)/mypy
	cd engine && ../$(BIN)/mypy
	PYTHONPATH=engine $(BIN)/lint-imports
	$(EMBEDDED) detached -- $(BIN)/python -W ignore::RuntimeWarning manage.py makemigrations --check --dry-run
	$(PYTEST) --quiet tests/architecture/test_migrations.py

# The parts run side by side, so what they print is mixed; a summary follows.
test: setup-development ## The test suite, on real servers and engines (ARGS='-k name': a part of the control plane's)
ifdef ARGS
	@echo "Not run: the tests of the engine (make test-engine ARGS=...) and of Kubernetes (make test-kubernetes ARGS=...)."
	@exec $(MAKE) test-here
else
	@rm -rf $(REPORTS)
	@began=$$(date +%s); kubernetes=test-kubernetes-$(KUBERNETES); \
	[ "$$(id -u)" = 0 ] || { kubernetes=; echo "Not run: the tests marked kubernetes, which need root."; }; \
	$(MAKE) --jobs=3 --keep-going test-here test-engine $$kubernetes; status=$$?; \
	$(BIN)/python -m tests.budget "make test" --began $$began --reports $(REPORTS) \
		--minutes $(if $(filter smoke,$(KUBERNETES)),15,25); \
	exit $$status
endif

test-engine: setup-development ## The engine's own tests
	cd engine && ../$(BIN)/python -m pytest -m "not chaos" $(call report,engine) $(ARGS)

test-here: setup-development
	$(PYTEST) -m "not chaos and not kubernetes" -n $(WORKERS) $(call report,control-plane) $(ARGS)

test-kubernetes: setup-development ## The tests on a Kubernetes of our own, as root
ifdef ARGS
	$(PYTEST_ON_KUBERNETES) -m "kubernetes and not chaos" $(ARGS)
else
	$(BIN)/python -m tests.kubernetes_tier -- $(PYTEST_ON_KUBERNETES)
endif

test-kubernetes-smoke: setup-development
	$(PYTEST_ON_KUBERNETES) -m "kubernetes and smoke" $(ARGS)

test-kubernetes-changed: setup-development
	$(BIN)/python -m tests.kubernetes_tier --if-changed -- $(PYTEST_ON_KUBERNETES)

test-kubernetes-long: setup-development ## What takes too long for those: the product in pods (half an hour)
	$(if $(FLOWPLANE_TEST_KUBECONFIG),,$(TESTBED) around --product -- )$(PYTEST) \
		-m "kubernetes and chaos" --ignore tests/provisioning/backends/faults \
		--ignore tests/provisioning/backends/test_kubernetes_kills.py $(ARGS)

chaos-k8s: chaos-k8s-simulated chaos-k8s-engines ## Faults of regions, deaths at every step, on a Kubernetes of our own (root; 20 minutes)

# They end and freeze what their Kubernetes is made of, so it is always one of their own.
chaos-k8s-simulated chaos-k8s-engines: export FLOWPLANE_TEST_KUBECONFIG =

chaos-k8s-simulated: setup-development ## Its first half: faults, with simulated pods
	$(TESTBED) around --tier simulated -- $(PYTEST) \
		--timeout 1200 tests/provisioning/backends/faults $(ARGS)

chaos-k8s-engines: setup-development ## Its second half: killed workers, with real engines
	$(TESTBED) around -- $(PYTEST) tests/provisioning/backends/test_kubernetes_kills.py $(ARGS)

testbed-build: setup-development
	$(TESTBED) build

testbed-up: setup-development ## That Kubernetes alone (TIER=control, simulated, node or all)
	@exec $(TESTBED) up $(TIER)

testbed-down: setup-development ## End it and remove its state
	@exec $(TESTBED) down

testbed-status: setup-development ## Say what of it runs, where, and in how much memory
	@exec $(TESTBED) status

chaos-engine: setup-development ## 100 random kills of node and log server under load (SEED=1)
	cd engine && ../$(BIN)/python -m pytest -m chaos -rP

chaos: setup-development ## What is left out there for time: every kill, 1,000 random kills (SEED=1; under an hour)
	@$(MAKE) --jobs=2 --keep-going chaos-product chaos-engine chaos-kills

chaos-kills: setup-development
	$(PYTEST) -n 2 --dist worksteal --every-kill --timeout 1800 tests/provisioning/test_kills.py $(ARGS)

chaos-product: setup-development
	$(BIN)/python -m bench.chaos $(if $(SEED),--seed $(SEED))

static-stability: setup-development ## Everything of ours off for half an hour, under load
	$(PYTEST) -s --off-seconds 1800 tests/e2e/test_static_stability.py

screenshots: setup-development ## Make the pictures of docs/images anew
	$(BIN)/python -m embedded.screenshots

bench: bench-product bench-queue bench-engine bench-doors ## The figures of product, queue, engine and doors, one after the other (two cores for itself; an hour)

bench-product: setup-development ## From accepted to healthy, an idle turn, memory (about 10 minutes)
	$(BIN)/python -m bench.figures

bench-queue: setup-development ## The queue beside bare Celery and procrastinate (about 10 minutes)
	$(BIN)/python -m bench.queue

bench-engine: setup-development ## The engine's figures and their goals (Java and Maven for Operaton; about 5 minutes)
	@$(BIN)/python -m bench.engine $(ARGS)

bench-doors: setup-development ## The REST door beside a bare one, at a million clusters (ROWS=1000000; half an hour)
	$(BIN)/python -m bench.api $(if $(ROWS),--rows $(ROWS))

bench-installation: setup-development ## How long backup and restore of our own database take (N=10000: clusters)
	$(BIN)/python -m bench.installation $(N)

bench-k8s: setup-bench ## A tenant on Kubernetes beside `helm install` (root; 2 minutes; by ARGS='--figure ...' burst 5, fair 1, fleet of N=1000 14)
	$(BIN)/python -m bench.k8s $(if $(N),--tenants $(N)) $(ARGS)

bench-k8s-fleet: setup-bench ## 8,000 tenants at rest in two regions, as root (an hour and a half)
	$(BIN)/python -m bench.k8s --figure fleet --regions 2 --tenants 8000 --steps --minutes 10 --budget 300 $(ARGS)

format: setup-development ## Put the code into its form
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

lock: setup-development ## Write the lock files anew (UPGRADE=1: with the newest versions)
	for name in engine runtime embedded development bench; do $(UV_COMPILE) $(if $(UPGRADE),--upgrade) \
		requirements/$$name.in --output-file requirements/$$name.txt || exit 1; done
	npm install --package-lock-only --ignore-scripts --no-audit --no-fund
