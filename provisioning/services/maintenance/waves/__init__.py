"""Fleet upgrades. They create restore tests and pending maintenance, and so only ordinary operations."""
