"""The union of all kinds of attack, against which a scenario's `adversaries` are parsed.

To add an attack, write its class in the module of its family, or in a new one, and list it here.
"""

from __future__ import annotations

from typing import Annotated, TypeAlias

from sim.attacks import (
    any_message,
    base,
    false_snapshot,
    flooding,
    invented_history,
    leading,
    message_rules,
    omission,
    on_agents,
    patience,
    silence,
    twins,
    voting,
)
from sim.settings.fields import ByKind

Attack: TypeAlias = Annotated[
    silence.Silent
    | silence.Withhold
    | silence.MuteLeader
    | silence.SelectiveSend
    | silence.BadChunks
    | leading.Equivocate
    | voting.DoubleVote
    | twins.Twins
    | leading.DelayProposals
    | voting.LazyVote
    | omission.Censor
    | flooding.InvalidSignatureFlood
    | flooding.TimeoutSpam
    | omission.AttendanceTheft
    | omission.EvidenceSuppression
    | patience.Sleeper
    | patience.LevelThenSilence
    | leading.StakeGrinding
    | patience.AdaptiveCorruption
    | twins.LongRange
    | leading.Forking
    | leading.HideCertificate
    | invented_history.InventedHistory
    | invented_history.ForgeCertificate
    | false_snapshot.FalseSnapshot
    | flooding.FloodBlocks
    | flooding.PeerFlood
    | any_message.AnyMessage
    | message_rules.MessageRules
    | on_agents.AgentSpam
    | on_agents.RegistrationFlood
    | on_agents.LookupDrop
    | on_agents.LookupMisroute
    | on_agents.Eclipse
    | on_agents.TablePoisoning
    | on_agents.LyingHost
    | on_agents.WithholdBatches
    | base.OwnAttack,
    ByKind(),
]
