"""BPMN's symbols as SVG paths around the origin."""

from __future__ import annotations

_PENTAGON = "M0-8l8 6-3 9h-10l-3-9z"
_CIRCLE = "M-{0} 0a{0} {0} 0 1 0 {1} 0a{0} {0} 0 1 0-{1} 0"
_GEAR = (
    "M4.8-1.5 6.8-1.5 6.8 1.5 4.8 1.5 3.7 3.3 4.7 5.2 2.2 6.7 1 4.9-1 4.9-2.2 6.7-4.7 5.2-3.7 3.3"
    "-4.8 1.5-6.8 1.5-6.8-1.5-4.8-1.5-3.7-3.3-4.7-5.2-2.2-6.7-1-4.9 1-4.9 2.2-6.7 4.7-5.2 3.7-3.3z"
)
_REWIND = "M-1-6v12l-8-6zM7-6v12l-8-6z"

# By an event's symbol, or by a gateway's kind.
SYMBOLS = {
    "message": "M-9-6h18v12h-18zl9 7 9-7",
    "timer": _CIRCLE.format(10, 20) + "M0-6v6h5",
    "error": "M-8 8l4-15 7 8 5-9-4 15-7-8z",
    "escalation": "M0-9l7 17-7-6-7 6z",
    "signal": "M0-10l9 15h-18z",
    "compensate": _REWIND,
    "conditional": "M-7-8h14v16h-14zM-4-4h8M-4 0h8M-4 4h8",
    "link": "M-8-3h9v-5l8 8-8 8v-5h-9z",
    "cancel": "M-7-7l14 14M7-7l-14 14",
    "terminate": _CIRCLE.format(10, 20),
    "multiple": _PENTAGON,
    "exclusiveGateway": "M-7-7l14 14M7-7l-14 14",
    "parallelGateway": "M0-11v22M-11 0h22",
    "inclusiveGateway": _CIRCLE.format(10, 20),
    "complexGateway": "M0-11v22M-11 0h22M-8-8l16 16M8-8l-16 16",
    "eventBasedGateway": _CIRCLE.format(13, 26) + _PENTAGON,
}

# In the top left corner of a task.
TASK_SYMBOLS = {
    "serviceTask": _GEAR + _CIRCLE.format(2, 4),
    "manualTask": "M-7 4v-6l4-4h4l-2 3h8v2.3h-6 6v2.3h-6 5v2.4h-5 3v2h-9z",
    "userTask": "M-3-3a3 3 0 1 0 6 0a3 3 0 1 0-6 0M-6 6a6 5 0 0 1 12 0z",
    "receiveTask": "M-6-4h13v9h-13zl6.5 5 6.5-5",
    "sendTask": "M-7-5h15v11h-15zl7.5 6 7.5-6",
    "businessRuleTask": "M-6-4h13v10h-13zM-6-1h13M-2-1v7",
    "scriptTask": "M-3-6h9c-6 4 3 8-3 12h-9c6-4-3-8 3-12zM-2-3h4M-2 0h4M-2 3h4",
}

# At the bottom of an activity.
MARKERS = {
    "parallel": "M-4-5v10M0-5v10M4-5v10",
    "sequential": "M-5-4h10M-5 0h10M-5 4h10",
    "loop": "M2 5a5 5 0 1 0-6-2m0-3v3h-3",
    "compensation": "M0-4v8l-6-4zM6-4v8l-6-4z",
    "collapsed": "M-6-6h12v12h-12zM0-3v6M-3 0h6",
    "adHocSubProcess": "M-6 1q3-5 6-1t6-1",
}
