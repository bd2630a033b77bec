"""Records the changes that credentials make, and receives their revocations from the control plane."""
