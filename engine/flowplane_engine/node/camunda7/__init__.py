"""Camunda 7's REST API, below /engine-rest. A node imports it at the first such request."""
