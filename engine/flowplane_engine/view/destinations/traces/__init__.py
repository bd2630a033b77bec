"""Sends a span for each sampled instance and each of its elements, by OTLP or in Zipkin's format."""
