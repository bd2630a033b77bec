"""Order fulfilment: a process, its job workers, and the shop that places orders.

It connects to any Zeebe engine with the standard client environment variables (see `connection`), and only needs
pyzeebe.
"""
