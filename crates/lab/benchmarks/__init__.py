"""One program for each `run bench-NAME`."""
