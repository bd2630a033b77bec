"""Draws BPMN diagrams as SVG."""
