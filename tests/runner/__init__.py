"""Runs test suites, and the tests that guard the promises. docs/develop/testing.md is the manual."""
