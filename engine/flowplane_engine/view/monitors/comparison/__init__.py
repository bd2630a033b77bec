"""Compares a monitor's cases with a BPMN model. The view stores the model, and a child process does the work."""
