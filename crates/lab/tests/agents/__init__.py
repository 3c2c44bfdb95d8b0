"""Mail reaches an agent, wakes it, and gets an answer."""
