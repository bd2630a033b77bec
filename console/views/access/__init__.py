"""The pages that decide who can sign in to an organization, and what they may access."""
