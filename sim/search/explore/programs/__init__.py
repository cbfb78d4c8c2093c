"""Search an external program for forks, stalls and crashes, knowing only its messages' labels."""
