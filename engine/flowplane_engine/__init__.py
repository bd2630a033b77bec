"""An event-sourced BPMN engine that speaks the public gateway protocol."""

import sys

if sys.platform != "linux":
    sys.exit("flowplane-engine needs Linux: run it in a container, or on Windows in WSL 2.")

__version__ = "1.7.0"
