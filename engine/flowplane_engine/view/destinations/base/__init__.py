"""What each kind of destination implements, and what several kinds share."""
