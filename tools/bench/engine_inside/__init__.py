"""Measures a node as it is shipped: with TLS, tokens, and every record on the disk. See `__main__`.

These modules import the engine, and `tests` here means the engine's tests. So they run from the folder `engine`, as
`python -m benchmark` or `python -m benchmark.NAME`, and `make check-engine-types` checks them.
"""
