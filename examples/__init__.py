"""Example customer applications. They do not depend on Flowplane."""
