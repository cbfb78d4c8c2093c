"""The runtime of protocols written as `Rules`: it counts, stores, fetches and retransmits."""
