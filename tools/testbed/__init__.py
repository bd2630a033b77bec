"""A real single-machine Kubernetes for tests, built only from package registries and without a container daemon.

It has these tiers:

- `control` has etcd, the API server, controllers and the scheduler, for server-side apply, admission, quotas and
  watches.
- `simulated` adds kwok's nodes (label `type=simulated`, taint `kwok.x-k8s.io/node`) in three zones, whose pods respond
  like healthy engines. It is for faults, and hundreds of clusters.
- `node` adds one real node with containerd, CoreDNS, NetworkPolicies, volumes, the engine's image, and HAProxy as the
  edge.
- `all`, the default, has both kinds of node.
- `packaged` is like `simulated`, but compiles nothing, so its first start takes a minute instead of ten. It has older
  versions of etcd and Helm, and a script stands in for kwok. `make test-promises` uses it.

Inside, `kubectl` and `helm` are on the `PATH`, `TESTBED_KUBECONFIG` names the kubeconfig, and
`<cluster id>.engines.test:443` routes to the Service `gateway` in the namespace `fp-<cluster id>`.
`python -m tools.testbed --help` has the other commands, and `TESTBED_HOME` selects another testbed.

`FLOWPLANE_TEST_KUBECONFIG=/path make test-kubernetes` runs the tests on a cluster that has a
ConfigMap `flowplane-testbed` in `kube-system`, with `domain` in its data. The cluster of `KUBECONFIG` is never touched.
You provide `kubectl` and `helm`. The tests that render and apply charts need no more; most others need the testbed's
simulated nodes or images.
"""
