"""A region's self-test starts a temporary cluster, checks what teams will need, and deletes the cluster."""
