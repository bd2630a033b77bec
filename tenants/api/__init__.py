"""The REST API for users, organizations and credentials."""
