"""Holds three nodes under load and faults for a long time, and checks that nothing is lost and nothing grows."""
