"""One folder for each kind of outside system, with its settings, its encoding and its requests.

The `registry` imports only settings. A destination loads the rest when it is used.

`docs/develop/how-to-add.md` has the steps for adding an export destination or an alert channel.
"""
