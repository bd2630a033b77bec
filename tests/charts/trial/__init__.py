"""The trial on Kubernetes, and the edge that the chart ships."""
