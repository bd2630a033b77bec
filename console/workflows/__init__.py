"""The pages that show a cluster's view. What they read must never reach a session, a message, a cache or a log."""
