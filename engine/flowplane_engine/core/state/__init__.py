"""The state of a partition: how events change it, and how a snapshot stores it."""
