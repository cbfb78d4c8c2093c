"""The connections between validators: outages, congestion windows and retransmission."""
