"""What the routes of an import ask of the partitions. A node loads this package at its first use."""
