"""What follows when an organization does not pay, or leaves a free cluster unused. See ADR 59."""
