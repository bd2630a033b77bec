"""The AI agent: a chat model chooses the elements of an ad hoc subprocess, which are its tools."""
