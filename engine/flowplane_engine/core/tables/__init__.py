"""The rows and tables from which a partition's state is built."""
