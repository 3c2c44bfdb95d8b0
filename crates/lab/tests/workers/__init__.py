"""Workers, their worktrees, and how their work is merged."""
