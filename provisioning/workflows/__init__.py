"""Reads and changes a cluster's workflows with the actor's own rights, and keeps nothing of a request or its response.

The view's sentences may quote workflow state. Show an error's message to the caller, and never store or log it.
"""

from provisioning.workflows.changes import change
from provisioning.workflows.reads import query

__all__ = ["change", "query"]
