"""Moves an application from Camunda 7 to a cluster. All its progress is in that cluster, and none on this computer."""
