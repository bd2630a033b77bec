"""What each kind of BPMN element does when a token enters it and leaves it."""
