"""How Camunda 7's REST API writes ids, times and variables. Both processes answer requests below /engine-rest."""
