# Every target first sets up what it needs. Later runs reuse that setup.
# Settings: FLOWPLANE_HOME (state), FLOWPLANE_CACHE (downloads), and the ports FLOWPLANE_WEB_PORT,
# FLOWPLANE_WEB_TLS_PORT, FLOWPLANE_STORE_PORT and FLOWPLANE_ENGINE_PORTS.
# Tests only: FLOWPLANE_TEST_KUBECONFIG (tools/testbed/__init__.py).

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
RUN_SUITES := exec $(BIN)/python -m tests.runner
refuse_args = $(if $(ARGS),$(error $@ takes no ARGS. Select tests with `make test ARGS=...` or `make test-engine ARGS=...`))
MANUAL := $(EMBEDDED) detached -- env PYTHONPATH=engine:client $(BIN)/python -m tools.manual
PLUGINS ?= $(HOME)/.terraform.d/plugins
PROVIDER_VERSION := 0.4.0
COVERAGE := $(BIN)/python -m coverage
UV_COMPILE := $(BIN)/uv pip compile --quiet --universal --generate-hashes --python-version $(file < .python-version) --no-header \
	--no-emit-index-url --no-emit-find-links

# Container images often set this, and then every run of pytest compiles all tests again.
unexport PYTHONDONTWRITEBYTECODE

.DEFAULT_GOAL := help
.PHONY: help

# A comment after a target describes it: ## for the common targets, and #: for the others.
help: ## List the common targets (ALL=1: also the others)
	@awk -v all=$(ALL) -f tools/make/help.awk $(MAKEFILE_LIST)

# Running --------------------------------------------------------------------------------------------------------------
.PHONY: demo demo-compile demo-down backup restore shell engine kafka

demo: setup ## Run the demo from sign-up to fulfilled orders, then serve until Ctrl-C (ONCE=1: exit after the summary)
	@exec $(EMBEDDED) demo $(if $(ONCE),--once)

demo-compile: setup ## Give the demo the faster, compiled engine (takes minutes, needs a C compiler; UNDO=1: go back)
	@exec $(EMBEDDED) compile $(if $(UNDO),--undo)

demo-down: setup ## Stop everything, engines included (PURGE=1: remove the state as well)
	@exec $(EMBEDDED) down $(if $(PURGE),--purge)

backup: setup ## Back up the demo's database and secrets (TO=FILE: a new file)
	@$(if $(TO),,$(error Missing TO. Usage: make backup TO=FILE))exec $(EMBEDDED) backup --to "$(TO)"

restore: setup ## Restore such a backup (FROM=FILE; IDENTITY=FILE: the private key, if the original state directory is lost)
	@$(if $(FROM),,$(error Missing FROM. Usage: make restore FROM=FILE))exec $(EMBEDDED) restore --from "$(FROM)" \
		$(if $(IDENTITY),--identity "$(IDENTITY)")

shell: setup #: Open a Django shell in the demo's environment
	@exec $(EMBEDDED) run --role owner -- $(BIN)/python manage.py shell

engine: setup ## Run a standalone workflow engine until Ctrl-C (DATA=FOLDER: its data directory; ARGS=--help)
	@release=$$($(EMBEDDED) engine-release) && exec "$$release/flowplane-engine" --data "$(or $(DATA),build/engine)" $(ARGS)

kafka: setup-servers #: Run a Kafka broker on loopback until Ctrl-C, for the example (PORT=9092; needs Java 25 and Maven 3.10)
	@cd engine && exec "$(CURDIR)/$(BIN)/python" -m tests.servers.kafka --port $(or $(PORT),9092)

# Checks ---------------------------------------------------------------------------------------------------------------
.PHONY: format check check-types check-engine-types check-structure check-migrations check-manual

format: setup-development ## Format the code and apply lint fixes
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

check: setup-check ## Check formatting, lint, types, import contracts, workflows, migrations and the manual
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	@$(MAKE) --no-print-directory --jobs=2 --output-sync check-types check-migrations check-engine-types check-manual check-structure

check-types:
	$(EMBEDDED) detached -- $(BIN)/mypy

check-engine-types:
	cd engine && ../$(BIN)/mypy

check-structure:
	PYTHONPATH=engine:client $(BIN)/lint-imports .importlinter.toml
	! "$$($(BIN)/go env GOROOT)/bin/gofmt" -l terraform 2>&1 | grep .
	$(BIN)/actionlint .github/workflows/*.yml

check-migrations:
	$(EMBEDDED) detached -- $(BIN)/python -W ignore::RuntimeWarning manage.py makemigrations --check --dry-run
	$(PYTEST) --quiet tests/architecture/test_migrations.py tests/architecture/test_database_objects.py

check-manual:
	$(MANUAL) --check

# Tests ----------------------------------------------------------------------------------------------------------------
.PHONY: test test-engine test-slow test-promises test-product test-faults test-servers test-browser test-compiled test-all
.PHONY: test-changed coverage

test: setup-development ## Run the quick tests, on real servers and engines (ARGS='-k name': selected control plane tests of any suite)
ifdef ARGS
	@echo "Not run: the tests of the engine (make test-engine ARGS=...) and of Kubernetes (make test-kubernetes ARGS=...)."
	$(PYTEST) -m "not chaos and not kubernetes" -n $(or $(WORKERS),0) $(ARGS)
else
	@$(RUN_SUITES) quick
endif

test-engine: $(if $(ARGS),setup-development,setup-faults setup-servers) ## Run the engine's tests of all suites (ARGS=tests/core: a selection)
	cd engine && "$(CURDIR)/$(BIN)/python" -m pytest -m "not chaos and not compiled" -n $(or $(WORKERS),$(if $(ARGS),0,3)) $(ARGS)

test-slow: ## Run the slow tests that `make test` leaves out
test-promises: ## Run the few long tests that guard the promises, as .ci/run does (root)
test-compiled: #: Compile the engine, and run its quick tests, three nodes and the demo on it (a C compiler)
test-product: #: Run the longer journeys through the whole product, its wheel and its commands
test-faults: #: Run the tests with kills, damage and outages (Linux 6.5, user namespaces)
test-servers: #: Run the tests with outside servers and tools (Java 25, Maven 3.10)
test-browser: #: Run the tests of the console in Chromium
test-slow test-promises test-product test-faults test-servers test-browser test-compiled: setup-development
	@$(refuse_args)$(RUN_SUITES) $(@:test-%=%)

test-all: setup-development ## Run the quick and slow tests and all long suites (root; NAME=product, faults, servers, browser, compiled or kubernetes: only that suite)
	@$(refuse_args)$(RUN_SUITES) $(or $(CHOSEN),all)

test-changed: setup-development
	@echo "Warning: test-changed no longer remembers earlier runs, and runs all long suites." >&2
	@$(refuse_args)$(RUN_SUITES) product faults servers browser kubernetes

coverage: setup-development ## Report the line and branch coverage of the quick and slow tests (SUITES='quick faults': of these)
	@rm -rf build/coverage
	@$(COVERAGE) run -m tests.runner $(or $(SUITES),quick slow)
	@$(COVERAGE) combine --quiet
	@$(COVERAGE) json --quiet -o - | $(BIN)/python -m tests.runner.branches
	@$(COVERAGE) html

# Generated files ------------------------------------------------------------------------------------------------------
.PHONY: docs docs-serve screenshots contract migrations lock lock-programs

docs: setup-development ## Generate the reference from the code, and build the manual's site (`make docs-serve` also serves it)
	$(MANUAL)

docs-serve: docs #: Serve that site on loopback until Ctrl-C (PORT=8000)
	@exec $(BIN)/python -m http.server --bind 127.0.0.1 --directory build/manual/site $(or $(PORT),8000)

screenshots: setup-browser #: Regenerate the screenshots in docs/images
	$(BIN)/python -m tools.screenshots.tour

contract: setup-development #: Export the routes that the engine declares, for the control plane and for the node
	@mkdir -p build
	PYTHONPATH=engine $(BIN)/python -m flowplane_engine.contract_file > build/contract.json
	@mv build/contract.json provisioning/workflows/contract.json
	PYTHONPATH=engine $(BIN)/python -m flowplane_engine.contract_file --view-routes > build/view_routes.json
	@mv build/view_routes.json engine/flowplane_engine/protocol/routes/

migrations: setup-development #: Write the migrations for changed models, functions, triggers and policies (NAME=what_changes)
	@$(if $(CHOSEN),,$(error Missing NAME. Usage: make migrations NAME=what_changes))
	$(EMBEDDED) detached -- $(BIN)/python -W ignore::RuntimeWarning manage.py makemigrations --no-header --name "$(NAME)"
	$(BIN)/python -m tools.testbench -- $(BIN)/python -m tools.database_objects "$(NAME)"
	$(BIN)/ruff check --quiet --select I --fix tenants/migrations billing/migrations provisioning/migrations
	$(BIN)/ruff format --quiet tenants/migrations billing/migrations provisioning/migrations

lock: setup-development lock-programs #: Regenerate the lock files (UPGRADE=1: with the newest versions)
	for name in engine log-server conformance client runtime embedded development bench peers fuzzing camunda7-clients compiler; do $(UV_COMPILE) $(if $(UPGRADE),--upgrade) \
		requirements/$$name.in --output-file requirements/$$name.txt || exit 1; done
	PATH="$(CURDIR)/$(BIN):$$PATH" $(BIN)/python -m tools.front_end

lock-programs: setup-wheels #: Add what requirements/programs.lock lacks, such as a platform (UPGRADE=1: take the newest versions)
	$(BIN)/python -m embedded.installing.conda_forge $(if $(UPGRADE),upgrade,lock) requirements/programs.lock

# Builds and releases --------------------------------------------------------------------------------------------------
.PHONY: wheel engine-release terraform-provider release outdated

wheel: setup ## Build the wheels of Flowplane and its client into dist/
	@rm -f dist/flowplane-*.whl dist/flowplane_client-*.whl
	PATH="$(CURDIR)/$(BIN):$$PATH" $(BIN)/python -m hatchling build --target wheel
	cd client && ../$(BIN)/python -m hatchling build --target wheel --directory ../dist

engine-release: setup #: Install the engine's release under FLOWPLANE_CACHE, compiled if possible, and print its folder
	@exec $(EMBEDDED) engine-release --log-server=auto --build=auto $(ARGS)

terraform-provider: setup-provider #: Build the provider for Terraform and OpenTofu, and install it for this user
	cd terraform && CGO_ENABLED=0 ../$(BIN)/go build -trimpath -buildvcs=false -gcflags=all=-dwarf=false -o \
		"$(PLUGINS)/flowplane.local/flowplane/flowplane/$(PROVIDER_VERSION)/$$(../$(BIN)/go env GOOS)_$$(../$(BIN)/go env GOARCH)/"

release: setup-release #: Build wheels, images, charts and the provider into dist/release, with SBOMs and checksums (root; TAG=v1.2.3; ARGS=--help)
	@exec $(BIN)/python -m tools.release $(if $(TAG),--tag "$$TAG") $(ARGS)

outdated: setup-release #: Report advisories and outdated pins (ARGS: options for OSV-Scanner)
	@exec $(BIN)/python -m tools.release.report $(ARGS)

# Setup ----------------------------------------------------------------------------------------------------------------
.PHONY: setup

setup:
	@$(SETUP) embedded

# embedded/setup.py lists the purposes.
setup-%:
	@$(SETUP) $*

include tools/make/names.mk
include tools/make/kubernetes.mk
include tools/make/chaos.mk
include tools/make/bench.mk
