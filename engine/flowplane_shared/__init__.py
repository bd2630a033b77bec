"""Rules that the engine and the control plane both apply. They need only the standard library and send no request.

The package lies in `engine/`, so that the engine can be installed from that folder alone. In a checkout, the control
plane imports it through a symbolic link in the root. Each wheel and each image contains its own copy, so an engine in
service may have earlier rules than its control plane.
"""
