"""The rows from which service is measured: the requests, their latencies and their setbacks."""
