"""Sends transitions as CloudEvents to a Kafka topic or a signed webhook."""
