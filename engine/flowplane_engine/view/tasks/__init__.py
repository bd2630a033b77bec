"""The routes with which members find their user tasks and work on them."""
