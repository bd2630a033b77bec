"""What operators see of the whole fleet: their alerts, capacity, the nodes' figures and revenue."""
