"""The pages that create, show and change clusters."""
