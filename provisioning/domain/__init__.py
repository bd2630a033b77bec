"""The values and rules that all layers share: states, releases, sizes and placement. Pure."""
