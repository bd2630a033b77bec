"""The routes that read the history or work on user tasks, and what the routes of other features share with them."""
