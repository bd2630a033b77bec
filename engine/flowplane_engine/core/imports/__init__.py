"""Takes over the models and running instances of a Camunda 7 (ADR 67). A node loads this package at its first use."""
