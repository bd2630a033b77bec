"""Makes `tools.bench.engine_inside` importable, for the tests that check a benchmark or use its cases."""

import benchmark  # noqa: F401
