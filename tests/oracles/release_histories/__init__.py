"""Random histories of releases: `model` is the oracle, `site` drives the real programs, and `__main__` has the events."""
