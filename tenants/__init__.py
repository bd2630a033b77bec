"""Users, organizations, roles, credentials and the audit trail."""
