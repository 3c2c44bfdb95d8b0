"""An organisation's servers, and tau's."""
