"""The requests that change a cluster's desired state, and their previews."""
