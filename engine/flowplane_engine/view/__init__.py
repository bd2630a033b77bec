"""The read side: a process that follows the logs into one SQLite file, and answers questions from it.

`store` writes the file, `stalls` finds what is stuck in it, `alerts` reports that, `exports` sends it elsewhere, and
`api` reads it for clients. The node imports only `protocol` and `channel`.
"""
