"""The view process, which follows the logs and keeps the history.

`process` talks to the node, `app` puts the features together, and `dispatch` passes each request to its route.
"""
