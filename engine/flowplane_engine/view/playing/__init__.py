"""Plays models that are not deployed on a scratch engine: with a person's inputs, or with recorded ones.

The view imports only `routes`, `player`, `report` and what they need. The rest runs in the player's own process.

Design: docs/design/view-features.md#test-runs-and-replays
"""
