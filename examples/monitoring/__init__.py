"""Watches both shops on one cluster, through the HTTP interface of its view."""
