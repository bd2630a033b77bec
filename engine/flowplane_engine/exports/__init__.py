"""Sends the view's records to destinations of the tenant's, at least once.

A `journal` lists what has changed: `rows` in their present state, or `transitions` in the log's order. A feed reads it
page by page, and an `exporter` passes the pages to one `destination`. Each of the `kinds` chooses these parts.
A view without an export imports only the settings of the kinds.
"""
