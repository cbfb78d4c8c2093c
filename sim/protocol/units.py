"""The integer units that all layers share."""

from typing import Final

PPM: Final = 1_000_000
"""Parts per million in a whole."""
SECOND_NS: Final = 1_000_000_000
"""Nanoseconds in a second."""
