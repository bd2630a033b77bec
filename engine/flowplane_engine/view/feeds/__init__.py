"""What exports read of the view.

A `journal` lists what has changed: `rows` in their present state, or `transitions` in the log's order. A feed reads it
page by page.
"""
