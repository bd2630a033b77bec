"""The handlers of the gateway's calls. Most turn a request into a command of one partition."""
