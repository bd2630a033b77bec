"""How routes below /view/v1 are declared, and what a node and its view tell each other."""
