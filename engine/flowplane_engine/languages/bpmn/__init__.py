"""BPMN models: the graph that the core walks, and the reader that builds it."""
