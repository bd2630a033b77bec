"""The protocols of organizations' identity providers. Each ends with checked claims, and reads no database."""
