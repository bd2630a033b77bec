"""Console views. Each parses its input, calls a service or selector, and renders the result."""
