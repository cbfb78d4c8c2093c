"""The integer codes that kernels share: stages, event notes, columns and special field values."""

from __future__ import annotations

from sim.world.agents.kinds import REASONS

# The stages, each of which has a list of pending events. These stages hold messages:
(
    ADMISSION,
    INGRESSED,
    RESOLVED,
    TRANSACTIONS,
    EGRESS,
    EGRESSED,
    LAST_MILE,
    STORING,
    LOST,
    RETRIES,
    RETURNS,
) = range(11)
# Queries: in transit, in service, failed but not yet noticed, and lost in a crash.
ASKING, SHARDED, FAILING, UNASKED = range(11, 15)
# Batches: open, on the uplink, on the wire, on the downlink, and lost in a crash.
OPEN, UPLINKED, WIRE, DOWNLINKED, UNLINKED = range(15, 20)
# Queries: writes that have not yet taken effect, and queries that wait for a quorum.
WRITES, CONFIRMING = range(20, 22)
# Registrations of this interval that have yet to pass the rate limits.
LIMITING = 22
# Queries of this interval that the DHT has yet to route.
ROUTING = 23
# Jobs of any table that the station being processed has refused.
REFUSED = 24
# Queries whose answers are in transit. Only the answer's arrival time is still needed.
ANSWERED = 25
# Messages that a gate of their machine has held since the last step boundary.
HELD = 26
# Attempts whose timers have run out, at the times at which their retries would be sent.
EXPIRING = 27
STAGES = 28
# With entry gateways, the stages OPEN to DOWNLINKED repeat at offset LEG for the second leg. Then
# follow the messages that arrive at a relay's workers, and those in service there.
LEG = STAGES - OPEN
RELAYING, RELAYED = range(STAGES + 4, STAGES + 6)
RELAY_STAGES = STAGES + 6

NOT_ENTITLED = 1
"""The event note for a message that reaches the gateway after the lease it was sent with ended."""
HAS_LINK = 2
"""The note for one that has waited for its machine's link."""
HAS_CORE = 4
"""The note for one that has waited for its machine's cores."""
HAS_ARRIVED = 1
"""The note in the stage STORING for an attempt that has reached its receiver."""

# Columns of `TrafficCounts.traffic`. A reason's code (1 or more) is added to the last two.
OFFERED_COLUMN, DELIVERED_COLUMN, STORED_COLUMN, RELEASED_COLUMN = range(4)
RETRIED_COLUMN = RELEASED_COLUMN
DROPPED_COLUMN = RETRIED_COLUMN + len(REASONS)
TRAFFIC_COLUMNS = DROPPED_COLUMN + len(REASONS) + 1

# Special values and sizes of the fields that `rows` describes.
ABANDONED = -1
UNPUBLISHED = 2
EVERYONE = (1 << 16) - 1
NOT_FOUND, FOUND, PENDING = range(3)
MEMBERS = 20
"""How many messages a batch's row lists in its two cache lines."""
FIRST_MEMBERS = 4
"""How many of them are in the first cache line."""

# The values of `JobBlock.delay` for a job that does not arrive.
LOST_ON_LINK = -1
BLOCKED = -2

SOON, LATER = range(2)
"""The lists of `AgentModelState.sessions`."""
UP, DOWN = range(2)
"""Directions of a node's link."""
CELLS = 64
"""The number of time steps for which link usage is kept, including the current one."""
