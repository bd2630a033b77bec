"""Keeps the keys of senders that cannot ask for tokens. Such a key only sends outside events."""
