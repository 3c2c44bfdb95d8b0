"""Setting a computer up, repairing it, restoring it and removing messaging."""
