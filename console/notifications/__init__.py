"""What a member should know in an organization. It is derived from rows on each request, and never stored."""
