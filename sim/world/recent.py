"""A set that forgets its oldest key.

A dictionary alone won't do: to find its first key it walks over all that were deleted before.
"""

from __future__ import annotations


class Recent:
    """The last `most` distinct keys that were added."""

    __slots__ = ("_keys", "_most", "_oldest", "_ring", "forgot")

    def __init__(self, most: int) -> None:
        self._most = most
        self._keys: dict[object, None] = {}
        self._ring: list[object] = []
        self._oldest = 0
        self.forgot = False
        """Whether a key has ever had to make room."""

    def has(self, key: object) -> bool:
        return key in self._keys

    def add(self, key: object) -> bool:
        """Add a key; return whether it is new. A known one keeps its age."""
        self._keys[key] = None
        if len(self._keys) == len(self._ring):
            return False
        if len(self._ring) < self._most:
            self._ring.append(key)
        else:
            del self._keys[self._ring[self._oldest]]
            self._ring[self._oldest] = key
            self._oldest = (self._oldest + 1) % self._most
            self.forgot = True
        return True

    def clear(self) -> None:
        self._keys, self._ring, self._oldest = {}, [], 0
