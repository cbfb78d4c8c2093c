"""The fuzzer: generate random scenarios, find those that break an invariant, and shrink them."""
