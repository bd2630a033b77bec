"""Names, reads and compares Kubernetes objects. Nothing here sends a request."""
