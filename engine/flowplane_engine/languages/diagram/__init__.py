"""Turns a model's XML into shapes and edges that a client can draw."""
