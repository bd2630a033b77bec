"""Plans and entitlements of organizations. This package does not depend on clusters."""
