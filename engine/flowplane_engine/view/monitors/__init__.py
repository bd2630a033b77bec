"""Joins outside events and the engine's records into cases, and keeps the counts of the process that they show.

A `tracker` reads steps from `event_steps` and `engine_steps`, and gives them to `cases`, which keeps the `counts`.
`graph` and `stalls` read those. Only the first cell has trackers. By `polling`, it gets the instances of the others
from their `cell_readers`.
"""
