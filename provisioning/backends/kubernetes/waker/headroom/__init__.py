"""Keeps room for wakes with placeholder pods, which an engine's pod evicts (docs/adr/0072).

Reading order: `needs`, `plan`, `placeholders`, `keeper`.
"""
