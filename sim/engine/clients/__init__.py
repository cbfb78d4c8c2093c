"""Simple clients, and the path of their transactions through mempools and batches into blocks."""
