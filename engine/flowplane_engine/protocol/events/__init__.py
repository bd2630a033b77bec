"""The formats of outside events, which nodes receive and views read."""
