"""What a teammate's request, or an agent, must not be able to do."""
