"""Services for former engines (releases 8.x). Each other layer keeps its share in a module named `former`."""
