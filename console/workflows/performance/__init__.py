"""The page that says how long a process and its steps take."""
