"""The pages on which a person acts in place of a client or a worker."""
