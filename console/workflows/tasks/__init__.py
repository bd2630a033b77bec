"""The pages on which members work on user tasks."""
