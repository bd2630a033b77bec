"""The control plane's side of `make endurance`. The load is in `tools/bench/engine_inside/endurance`."""
