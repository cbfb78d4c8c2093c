"""Read stored runs and return frames and numbers."""
