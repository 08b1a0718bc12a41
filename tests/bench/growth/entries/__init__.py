"""The entries of the map. Each module of this package is imported, and registers its own with `@entry`."""
