"""A receiver of signed requests, for alerts."""
