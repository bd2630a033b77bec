"""The settings that name other servers by URL: PostgreSQL, Redis and the mail server."""
