"""What follows when an organization does not pay, or leaves a free cluster unused.

Design: docs/design/control-plane.md#service-rules
"""
