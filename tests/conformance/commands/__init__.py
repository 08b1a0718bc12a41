"""One plug-in module for each command, named after it with underscores."""
