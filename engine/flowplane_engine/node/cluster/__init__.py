"""A node among others: it follows the replicated logs, takes over partitions, and talks to its peers."""
