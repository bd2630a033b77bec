"""Parses the filters, sort orders and pages of the searches below /v2.

Two evaluators use this parser. `view.queries.searches` writes SQL for the history. `node.gateway.filters` and
`node.gateway.search` scan the open user tasks in memory, so that task lists work while the view is down.
"""
