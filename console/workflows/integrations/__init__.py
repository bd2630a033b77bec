"""The pages that connect a cluster to other systems."""
