"""The public status page. The clock process measures each minute, and readers get what it has stored."""
