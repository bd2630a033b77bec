"""The order with three steps on other engines, each of which syncs every step to disk."""
