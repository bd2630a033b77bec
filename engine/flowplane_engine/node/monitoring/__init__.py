"""What a node reports about itself: its status for the control plane, and its metrics."""
