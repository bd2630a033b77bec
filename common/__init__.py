"""Code that every app may import, such as the error hierarchy. It uses neither Django nor domain concepts."""
