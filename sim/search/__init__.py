"""Searches that choose the next run from the result of the last one."""
