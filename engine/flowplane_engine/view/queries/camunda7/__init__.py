"""The lists below /engine-rest, built from the same parts as the searches below /v2."""
