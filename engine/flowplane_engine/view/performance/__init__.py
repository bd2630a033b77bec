"""How long a process and its steps take, and whether it meets its target time.

`history.sums` and `splits` write the sums. `reading` returns what one view knows, in a form that can be added to that
of other views. `report` turns this into the answer, and reads no file.
"""
