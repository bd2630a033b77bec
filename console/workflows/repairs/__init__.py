"""The pages that change running instances, singly or in a batch operation."""
