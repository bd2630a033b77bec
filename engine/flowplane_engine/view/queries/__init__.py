"""The routes that read the projection, and what the routes of other features share with them."""
