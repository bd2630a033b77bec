"""The operator API, under /api/v1/operator/. It has its own tokens and its own OpenAPI document."""
