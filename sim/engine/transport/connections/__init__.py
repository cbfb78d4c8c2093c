"""The connections between validators: whether they are open, their order and their windows."""
