"""All benchmarks. They measure the running product against a baseline in the same run, for docs/admin/performance.md.

`make bench` starts the modules of this folder. Such a module prepares what its benchmark needs, and a folder named
`NAME_inside` has the measurements. Those of the engine, its view, events and releases are all in `engine_inside`.
"""
