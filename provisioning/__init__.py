"""Engine clusters: their desired state, their observed state, and the loop that reconciles the two."""
