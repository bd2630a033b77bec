"""An event-sourced BPMN engine that speaks the public gateway protocol."""

__version__ = "1.6.0"
