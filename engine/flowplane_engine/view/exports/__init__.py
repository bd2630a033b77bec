"""Sends the view's records to destinations of the tenant's, at least once.

`journal` lists the rows that have changed, `records` reads them, and an `exporter` passes them to one `destination`.
A view without an export imports none of these.
"""
