# The benchmarks, whose code is in tools/bench. `make bench NAME=list` lists them.
# Each needs a case in tests/bench/test_tiny_runs.py, which runs it with BENCH_SIZE=tiny.

.PHONY: bench endurance $(addprefix bench-,$(call names_in,bench))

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

bench-first-demo: setup #: Time the first demo with empty caches, beside that of 0.2.0 (git history, and for 0.2.0 also Python 3.11 or 3.12; 12 minutes)
	@$(BIN)/python -m tools.bench.first_demo

bench-first-work: setup-browser #: Time the way from sign-up to a completed instance in a browser (2 minutes)
	@$(BIN)/python -m tools.bench.first_work

bench-queue: setup-development #: Compare the queue with bare Celery and procrastinate (about 10 minutes)
	$(BIN)/python -m tools.bench.queue

bench-engine: setup-development #: Measure the engine against its targets and peers (git history, Java, Maven, Go; about 40 minutes; ARGS=--help: parts)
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

bench-releases: setup-development #: Compare intake, CPU and memory with the last released engine, and measure a backup (git history; 13 minutes; ARGS='--beside=COMMIT --only costs')
	@$(BIN)/python -m tools.bench.releases $(ARGS)

bench-workloads: setup-development #: Compare realistic workloads with the last released engine and Camunda 7.24.0 (git history, Java, Maven; 10 minutes; ARGS='--only bursts,realistic')
	@$(BIN)/python -m tools.bench.workloads $(ARGS)

bench-elastic: setup-development #: Measure a cluster that dozes, sleeps and grows, beside the last released engine (git history; 25 minutes, and as root 15 more on Kubernetes; ARGS='--only wakes' or '--only kubernetes')
	@$(BIN)/python -m tools.bench.elastic $(ARGS)

bench-import: setup-development #: Compare imports of 1,000 and 10,000 instances from Camunda 7.24.0 in time and memory (Java, Maven; 20 minutes; ARGS='--rounds 1')
	@$(BIN)/python -m tools.bench.imports $(ARGS)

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
	$(BIN)/python -m tools.bench.k8s --figure fleet --regions 2 --steps --budget 300 \
		$(if $(filter tiny,$(BENCH_SIZE)),,--tenants 8000 --minutes 10) $(ARGS)
