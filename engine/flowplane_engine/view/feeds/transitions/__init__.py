"""What has happened to each instance, in the log's order."""
