"""The steps in which `reader` turns the XML of a process into its graph, and checks it."""
