"""Console tests."""
