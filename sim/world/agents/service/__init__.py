"""The rows from which availability is measured: the honest requests, and those that went badly."""
