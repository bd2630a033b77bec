"""What operators do to an organization, its clusters and its credentials. It all needs the system role."""
