"""DMN: reads decision tables and literal expressions, and evaluates them. No I/O, no clock."""
