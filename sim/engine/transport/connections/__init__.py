"""The connections between validators: their order, their outages and their windows."""
