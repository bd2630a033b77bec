"""One folder for each kind of outside system, with its settings, its encoding and its requests.

The `registry` imports only settings. A connector loads the rest when it is used.
"""
