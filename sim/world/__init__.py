"""Models of the validators' environment: agents, network, cryptography, clouds and compliance.

None of these models has an event loop. The engine drives them and passes in the time.
"""
