"""What runs a protocol that is written as `Rules`: it keeps, counts, fetches and repeats."""
