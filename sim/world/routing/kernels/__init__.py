"""The compiled implementation of DHT lookups. `B` is always a `nodes.Bundle`."""
