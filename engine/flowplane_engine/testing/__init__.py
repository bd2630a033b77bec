"""`flowplane-engine --test`: an engine for customers' tests, with temporary data, a movable clock and a purge."""
