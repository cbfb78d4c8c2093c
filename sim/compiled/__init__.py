"""Compile the validators' hot path to machine code, cache the result, and import it."""
