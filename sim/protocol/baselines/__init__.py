"""Published protocols written as `Rules`, for comparison with the main one and as templates.

A copy of any of these files can be run with `protocol: {kind: copy.py:Class}`.
"""
