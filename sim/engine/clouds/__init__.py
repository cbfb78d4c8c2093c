"""The cloud services of a run: key services, audit trails and the tunnels between clouds."""
