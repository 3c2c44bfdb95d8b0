"""A teammate's question: `why`, the window's form, and shares."""
