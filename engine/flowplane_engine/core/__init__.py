"""The state machine of a partition: commands, events, and the state that events produce."""
