"""The clockless strategy, in which a timer, a certificate or a few messages are one move."""
