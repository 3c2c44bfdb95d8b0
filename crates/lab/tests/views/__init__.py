"""The command line, the terminal interface and the phone page."""
