"""What operators see of the whole fleet: concerns, capacity, the nodes' figures and revenue."""
