"""The errors that reading a stored result can raise."""


class RunError(Exception):
    """A run directory cannot be used. The message says why."""


class NotRecorded(RunError):
    """A run lacks a table, because its detail level or the version that made it did not keep it."""
