"""The calls that only /engine-rest makes. A node imports them at their first use."""
