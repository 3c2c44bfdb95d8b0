"""The released versions beside this one."""
