"""The sides that `tools.bench.k8s` compares, and the tools that measure each side."""
