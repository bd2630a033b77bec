"""Flowplane's database backend. Django looks for it in the module `base`."""
