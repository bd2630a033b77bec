"""The present state of each instance, element, incident and variable that has changed."""
