"""The queues of a validator's machine: how many servers each has, and the rows of their load."""
