"""What all requests pass through: middleware, parsing, error responses, OpenAPI and the operator site."""
