"""The durable log of a partition, from which all other state can be rebuilt."""
