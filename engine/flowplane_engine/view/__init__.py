"""The view process. It puts together all that follows the log, and passes each request to its route."""
