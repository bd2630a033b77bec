"""Keeps room for wakes with placeholder pods, which an engine's pod evicts.

Reading order: `needs`, `plan`, `placeholders`, `keeper`.

Design: docs/design/sleep.md#room-for-wakes
"""
