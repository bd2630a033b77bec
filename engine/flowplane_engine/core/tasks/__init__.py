"""User tasks, and the listeners that run before and after an element or a change of a task."""
