"""Benchmarks for docs/admin/performance.md. They measure the running product against a baseline in the same run."""
