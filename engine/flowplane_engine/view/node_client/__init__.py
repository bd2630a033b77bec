"""How the view asks its own node to do something: `commands` builds each command, and the `client` sends it."""
