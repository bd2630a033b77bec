"""REST routes for what the console puts together itself: notifications, the search across clusters, and nodes."""
