"""The pages that find and show process instances."""
