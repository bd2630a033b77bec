"""Takes back the events of a command that has failed partway, so that its partition need not read the log again.

Before an event is applied, a `plan` function saves what the event will replace. That must take constant time, because
every event pays for it. Undoing is rare, and must also work if the event was applied in part or not at all.
"""
