"""Reads the settings of Camunda 7, Operaton and CIB seven into the graph. `reading` reads the BPMN around them."""
