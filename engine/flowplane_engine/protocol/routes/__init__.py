"""How a route is declared, and how its requests and responses are described."""
