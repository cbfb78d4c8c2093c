"""Compilation and caching of kernels (functions compiled by Numba), and helpers that they share."""
