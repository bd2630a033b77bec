"""SCIM 2.0 for an organization's directory. Only `view` is loaded at start-up, because the library is slow to load."""
