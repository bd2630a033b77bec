"""How a route is declared and found, and how its requests and responses are described."""
