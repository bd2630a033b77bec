"""Kafka topics that the cluster reads: for their events, or to publish messages."""
