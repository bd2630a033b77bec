"""How a cluster scales with its cells, and one caller's latency."""
