"""What a node and its view share: the messages between them, routes and refusals, and the formats that both read."""
