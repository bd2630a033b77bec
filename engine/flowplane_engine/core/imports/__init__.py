"""Takes over the models and running instances of a Camunda 7. A node loads this package at its first use.

Design: docs/design/camunda7.md#importing-running-instances
"""
