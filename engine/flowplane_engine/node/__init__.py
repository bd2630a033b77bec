"""The node process. It puts the node's parts together, and runs the view as its child."""
