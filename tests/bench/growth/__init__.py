"""The map of all commands: how their CPU time and memory grow with ten times the input."""
