"""Events from outside the engine: how they are read, stored and deleted."""
