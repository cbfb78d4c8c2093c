"""The strategy that holds messages until their receivers have timed out, moved on or restarted."""
