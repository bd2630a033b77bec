"""The end of an organization or an account: its export, its closure and the erasure of its rows."""
