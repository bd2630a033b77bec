"""DMN: reads decisions and knowledge models, and evaluates them. No I/O, no clock."""
