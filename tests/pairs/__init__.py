"""Run an operation against a fault, and judge what Flowplane has reported. `tests/e2e/test_pairs.py` runs the table."""
