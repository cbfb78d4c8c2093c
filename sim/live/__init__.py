"""Run the simulator's validator state machines as real processes, over asyncio sockets."""
