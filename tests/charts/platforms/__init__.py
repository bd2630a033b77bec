"""Tests of what the charts do for managed Kubernetes platforms."""
