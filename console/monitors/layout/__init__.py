"""Lays a directed graph out from top to bottom, in the layers of Sugiyama's method. It uses nothing but Python.

Rows of boxes alternate with rows of labels. An edge has a cell of its own in each row that it passes, and bends only
between rows. So no edge crosses a box or a label, and no two labels collide.
"""

from console.monitors.layout.graph import Edge, GraphLayout, GraphNode, Point, Route
from console.monitors.layout.ranks import span_tree
from console.monitors.layout.routes import ARROW_LENGTH, LABEL_HEIGHT, lay_out

__all__ = ["ARROW_LENGTH", "LABEL_HEIGHT", "Edge", "GraphLayout", "GraphNode", "Point", "Route", "lay_out", "span_tree"]
