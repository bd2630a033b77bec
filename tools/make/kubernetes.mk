# The tests on Kubernetes, and their testbed.

# With FLOWPLANE_TEST_KUBECONFIG set, tests run on that cluster instead of the testbed.
PYTEST_ON_KUBERNETES = $(if $(FLOWPLANE_TEST_KUBECONFIG),,$(TESTBED) around -- )$(PYTEST)

.PHONY: test-kubernetes test-kubernetes-long testbed-build testbed-up testbed-down testbed-status

test-kubernetes: setup-kubernetes #: Run the Kubernetes tests on the testbed (root)
ifdef ARGS
	$(PYTEST_ON_KUBERNETES) -m "kubernetes and not chaos" $(ARGS)
else
	@$(RUN_SUITES) kubernetes
endif

test-kubernetes-long: setup-kubernetes setup-servers #: Run the slow Kubernetes tests, with Flowplane itself in pods
	@# The testbed has no way to Maven's repository. The testbench chooses the cache in which the tests will look.
	$(BIN)/python -m tools.testbench -- env --chdir=engine "$(CURDIR)/$(BIN)/python" \
		-c 'from tests.servers.kafka import provide_kafka; provide_kafka()'
	$(if $(FLOWPLANE_TEST_KUBECONFIG),,$(TESTBED) around --product -- )$(PYTEST) \
		-m "kubernetes and chaos" --ignore tests/provisioning/backends/faults \
		--ignore tests/provisioning/backends/kubernetes/test_kubernetes_kills.py \
		--ignore tests/provisioning/backends/kubernetes/test_kubernetes_histories.py $(ARGS)

testbed-build: setup-kubernetes
	$(TESTBED) build

testbed-up: setup-kubernetes #: Start the Kubernetes testbed (TIER=control, simulated, node, all or packaged)
	@exec $(TESTBED) up $(TIER)

testbed-down: setup-development #: Stop the testbed and delete its state
	@exec $(TESTBED) down

testbed-status: setup-development #: Show the testbed's running components, their addresses and memory use
	@exec $(TESTBED) status
