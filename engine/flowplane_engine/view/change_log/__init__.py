"""Logs the changes of the view's settings, lists them with those of the engine, and plans how to undo each."""
