"""Run the same protocol cores as real processes, connected by asyncio sockets."""
