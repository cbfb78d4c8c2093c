"""The codes and names of kinds of traffic, reasons for loss, and stations."""

from __future__ import annotations

GRID_NS = 100_000_000
"""The length of a time step. Every feedback in the agent model takes at least this long."""
HOST_TURNS = 256
"""The turns of a failover among the directory's hosts repeat after so many, to fit into a byte."""
SHARE_STEPS = 1_024
"""The steps in which a gateway tells how much of its share an agent has left."""
LONGEST_COST_NS = 10_000_000_000
"""The most of a gateway's budget that counts towards an agent's share, so that it fits 64 bits."""
WINDOW_BYTES = 65_535
"""How much of a request an agent can send unprompted: HTTP/2's initial stream window."""
NEVER = 1 << 62
"""A time later than any in a run."""
UNDER_WAY = NEVER - 1
"""The placeholder for the time at which a validator holds a batch, while its copy is in transit."""

MESSAGE, LOOKUP_ID, LOOKUP_CAPABILITY, TRANSACTION, REGISTRATION, RENEWAL = range(6)
KINDS = ("message", "lookup_id", "lookup_capability", "transaction", "registration", "renewal")
GROUPS: dict[str, tuple[str, ...]] = {
    "transactions": ("transaction",),
    "messages": ("message",),
    "lookups": ("lookup_id", "lookup_capability"),
    "registrations": ("registration", "renewal"),
}
"""The groups of requests that metrics and headlines report, with their kinds in `traffic`."""

RE_HOME = len(KINDS)
"""The query that makes a gateway an agent's new home. No agent sends it, so `KINDS` omits it."""
QUERY_KINDS = (*KINDS, "re_home")
"""The kinds of directory query, by code. Transactions raise no query."""

REASONS = (
    "access_loss",
    "gateway_down",
    "not_registered",
    "rate_limited",
    "ingress_full",
    "lookup_failed",
    "unknown_target",
    "uplink_full",
    "link_blocked",
    "link_loss",
    "downlink_full",
    "egress_full",
    "crash",
    "store_full",
    "expired",
    "sender_offline",
    "requester_offline",
    "moved",
    "gateway_registrations",
    "all_registrations",
    "relay_full",
    "timed_out",
    "false_answer",
    "withdrawn",
)
(
    ACCESS_LOSS,
    GATEWAY_DOWN,
    NOT_REGISTERED,
    RATE_LIMITED,
    INGRESS_FULL,
    LOOKUP_FAILED,
    UNKNOWN_TARGET,
    UPLINK_FULL,
    LINK_BLOCKED,
    LINK_LOSS,
    DOWNLINK_FULL,
    EGRESS_FULL,
    CRASH,
    STORE_FULL,
    EXPIRED,
    SENDER_OFFLINE,
    REQUESTER_OFFLINE,
    MOVED,
    GATEWAY_REGISTRATIONS,
    ALL_REGISTRATIONS,
    RELAY_FULL,
    TIMED_OUT,
    FALSE_ANSWER,
    WITHDRAWN,
) = range(1, len(REASONS) + 1)
DELIVERED = 0
"""The outcome code of a delivered message. Any other outcome is the code of a reason for loss.
Table rows store the code unchanged in `reason`."""

FINAL_REASONS = frozenset(
    {
        *(NOT_REGISTERED, UNKNOWN_TARGET, FALSE_ANSWER, WITHDRAWN),
        *(STORE_FULL, EXPIRED, SENDER_OFFLINE, REQUESTER_OFFLINE),
    }
)
"""The reasons for loss after which a message is not retried."""
AGENTS_OWN_REASONS = FINAL_REASONS - {FALSE_ANSWER, SENDER_OFFLINE}
"""The reasons that do not show a failure of the network. A sender that is offline when its retry is
due has had a failed attempt before."""
STORE_REASONS = (STORE_FULL, EXPIRED)
"""These count against the network after all if the receiver is back within the store's `ttl`."""

STATIONS = (
    *("ingress", "shard", "uplink", "downlink", "egress"),
    *("relay", "relay_uplink", "relay_downlink"),
)
STATION_CLASSES = (*STATIONS, "cpu")
"""Station names by their code in tables. `cpu` is the signature check of transaction batches."""

MACHINE_PARTS = ("uplink", "downlink", "cpu")
UPLINK, DOWNLINK, CORES = range(len(MACHINE_PARTS))
"""The whole parts of a machine at which work can wait."""
GATES = 4
UPLINK_GATE, DOWNLINK_GATE, EGRESS_GATE, INGRESS_GATE = range(GATES)
"""The places at which messages wait for those parts."""
GATES_OF_PARTS = ((UPLINK_GATE,), (DOWNLINK_GATE,), (EGRESS_GATE, INGRESS_GATE))
"""The cores finish the requests that have been begun before they take new ones."""

LOOP_ID_BIT = 1 << 61
RETURN_ID_BIT = 1 << 60
"""An open-loop message has the id (time step << 24 | index). A closed-loop transaction has
LOOP_ID_BIT, and a renewal after an agent's return RETURN_ID_BIT, each with (agent << 24 |
number)."""
RECONNECT_ID_BIT = 1 << 58
"""Marks the id (agent << 24 | number) of a registration that follows a mass disconnect."""
RE_HOME_ID_BIT = 1 << 59
"""Marks the id of the `re_home` query that a message raises at its sender's secondary gateway."""
FAILOVER_ID_BIT = 1 << 57
"""Marks the id (agent << 24 | low bits of the time step) of a registration at a new gateway."""
ID_INDEX_BITS = 24

PPB = 1_000_000_000
