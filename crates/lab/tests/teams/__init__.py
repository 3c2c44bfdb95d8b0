"""Teams across computers and networks."""
