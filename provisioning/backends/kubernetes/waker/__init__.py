"""The waker starts a region's sleeping clusters, and tells the edge how long to hold a connection.

It is a process of its own, which needs only the API server: neither Django, nor the database, nor any key.

Reading order: `pod_needs`, `engines`, `holding`, `waking`; then `watching`, `headroom`, `metrics` and `__main__`.

Design: docs/design/sleep.md#the-waker
"""
