"""A sample shop that needs no worker, with its models."""
