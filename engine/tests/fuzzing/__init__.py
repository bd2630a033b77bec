"""Coverage-guided fuzzers of the engine's readers, which `make chaos NAME=fuzz` runs. None of them opens a port."""
