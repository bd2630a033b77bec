"""The measurements of `tools.bench.billing`."""
