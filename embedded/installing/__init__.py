"""Finds or installs the programs that the demo runs, including the engine."""
