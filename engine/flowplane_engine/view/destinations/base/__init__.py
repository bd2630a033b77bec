"""What a connector implements, and what several of them share."""
