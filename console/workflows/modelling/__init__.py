"""The pages that edit, deploy and show models."""
