"""The annotation of a value that users' code hands to a compiled module.

mypyc refuses a NumPy integer as `int`, and `False` as `bytes | None`, with an error of its own. It
lets any value through as `Unchecked[int]`, so the function behaves as it does interpreted.
"""

from typing import Any, TypeAlias, TypeVar

_Expected = TypeVar("_Expected")
Unchecked: TypeAlias = _Expected | Any
