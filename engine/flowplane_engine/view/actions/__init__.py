"""The changes that people make to instances: by hand, in batch operations, and by erasing them."""
