"""The compiled implementation of DHT lookups. `dht` is always a `nodes.DhtArrays`."""
