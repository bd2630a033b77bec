"""A real single-machine Kubernetes for tests, built only from package registries and without a container engine."""
