"""What the log stores: the events, their parts, and the requests between partitions."""
