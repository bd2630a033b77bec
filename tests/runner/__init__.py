"""Runs test suites, and decides which of them CI needs. docs/testing.md is the manual."""
