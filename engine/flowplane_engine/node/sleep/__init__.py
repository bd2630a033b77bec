"""Lets an unused single node doze without its view and log server, and sleep without its process.

Design: docs/design/sleep.md#dozing-and-sleeping
"""
