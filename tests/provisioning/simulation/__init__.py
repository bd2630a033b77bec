"""Operations under faults that may never end: the real services, database and reconciler, in simulated time."""
