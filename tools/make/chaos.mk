# The crash tests. `make chaos NAME=list` lists them.

.PHONY: chaos drill-region static-stability $(addprefix chaos-,$(call names_in,chaos))

chaos: $(if $(CHOSEN),,setup-faults setup-servers) ## Run the main crash tests (root; over four hours; SEED=1; NAME=engine: one crash test; NAME=list: all names)
ifeq ($(CHOSEN),)
	@$(MAKE) --jobs=2 --keep-going chaos-moves chaos-pairs chaos-product chaos-engine chaos-kills chaos-cases \
		chaos-operations chaos-cells chaos-models chaos-nodes chaos-releases chaos-waves chaos-sleep chaos-import
else
	$(call run_chosen,chaos)
endif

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

chaos-engine: setup-faults setup-servers #: Check the engine under random faults, alone and in a cluster (SEED=1, KILLS=1000)
	cd engine && "$(CURDIR)/$(BIN)/python" -m pytest -m chaos -rP --ignore tests/core/combined --ignore tests/node/sleep --ignore tests/node/imports $(ARGS)

chaos-models: setup-development #: Compare 10,000 generated models with the reference interpreter (MODEL_SEED=7: one model)
	cd engine && "$(CURDIR)/$(BIN)/python" -m pytest -m chaos -n 2 --dist worksteal tests/core/combined $(ARGS)

chaos-fuzz: setup-development setup-fuzzing #: Fuzz the readers of BPMN, DMN, cron, searches and HTTP for ten minutes each (ARGS='cron --seconds 60')
	cd engine && "$(CURDIR)/$(BIN)/python" -m tests.fuzzing --folder "$(CURDIR)/build/fuzzing" $(ARGS)

chaos-cells: setup-faults #: Compare 5,000 simulated outages of cells with one partition (ARGS='--seed 7': one seed)
	cd engine && "$(CURDIR)/$(BIN)/python" -m tests.simulation.sweep $(or $(ARGS),--real-kills 20)

chaos-sleep: setup-development #: Race 200 sleeps with calls, timers, kills and revocations, beside twins that never sleep (SEED=1)
	cd engine && "$(CURDIR)/$(BIN)/python" -m pytest -m chaos tests/node/sleep $(ARGS)

chaos-import: setup-servers #: Import 300 generated walks halfway from Camunda 7.24.0, and kill the importer after each request
	cd engine && "$(CURDIR)/$(BIN)/python" -m pytest -m servers tests/node/imports/test_walks.py tests/node/imports/test_collections.py tests/node/imports/test_kills.py $(ARGS)

chaos-kills: setup-development #: Kill a worker at every point of every reconciliation
	$(PYTEST) -n 2 --dist worksteal --every-kill --timeout 1800 tests/provisioning/test_kills.py $(ARGS)

chaos-operations: setup-development #: Check 2,000 simulated histories of operations under lasting faults
	$(PYTEST) -n 2 --dist worksteal -m chaos tests/provisioning/simulation $(ARGS)

chaos-cases: setup-faults setup-servers setup-browser #: Run the control plane's slow cases that have no name of their own
	$(PYTEST) -n 2 -m "chaos and not kubernetes" --ignore tests/provisioning/simulation --ignore tests/bench \
		$(patsubst %,--ignore tests/e2e/test_%.py,closing fleet_upgrade flowplane_upgrade growth moves pairs releases samples worker_outages) \
		$(patsubst %,--ignore tests/provisioning/%.py,test_kills waves/test_crashes backends/local/test_local_replicated_engines) $(ARGS)

chaos-nodes: setup-development #: Test local clusters of several nodes, their growth, and the closing of an organization
	$(PYTEST) -m "chaos and not kubernetes" tests/provisioning/backends/local/test_local_replicated_engines.py \
		tests/e2e/test_growth.py tests/e2e/test_closing.py $(ARGS)

chaos-benchmarks: setup-servers setup-kubernetes #: Run the benchmarks that no other suite can, at their tiny size (root, git history)
	$(PYTEST) -m chaos tests/bench $(ARGS)

chaos-releases: setup-development #: Upgrade Flowplane and its clusters from earlier releases, under load (git history, and Python 3.11 or 3.12)
	$(PYTEST) tests/e2e/test_flowplane_upgrade.py tests/e2e/test_releases.py $(ARGS)

chaos-waves: setup-development #: Kill the clock process during fleet upgrades of simulated and real engines
	$(PYTEST) -m chaos tests/e2e/test_fleet_upgrade.py tests/provisioning/waves/test_crashes.py $(ARGS)

chaos-samples: setup-servers #: Install each client, and run its sample and its worker guide (needs Java 25, Maven 3.10 and Node.js 26)
	$(PYTEST) -m chaos tests/e2e/test_samples.py tests/e2e/test_worker_guides.py tests/e2e/test_worker_outages.py $(ARGS)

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
