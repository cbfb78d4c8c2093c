"""Published protocols beside the main one, written as `Rules`: to compare with, and to copy.

A copy of any of these files runs as `protocol: {kind: copy.py:Class}`.
"""
