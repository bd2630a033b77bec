"""Changes running instances for an operator, one or many, and reports success once the view shows it."""
