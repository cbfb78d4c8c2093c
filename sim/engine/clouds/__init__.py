"""The cloud services of a run: key services, audit trails, replication and standby sites."""
