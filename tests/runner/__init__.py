"""Runs test suites, and decides which of them CI needs. docs/develop/testing.md is the manual."""
