"""Prepare a chain up to the epoch whose blocks the coalition chooses, and its baseline."""

from __future__ import annotations

import random
from itertools import pairwise
from typing import NamedTuple

from sim.protocol import evidence
from sim.protocol.types import QC, Block, Evidence, Operation, Timeout, ValidatorId, Vote
from tests.protocol.influence.chains import Content, Plan, Player, bitmap
from tests.protocol.influence.situations import FREE_STAKE, Roles, Situation

_EPOCHS_TO_PREPARE = 200


class Outcome(NamedTuple):
    """The blocks of the epoch that the coalition has chosen, and of the calm one after it."""

    chosen: list[Block]
    following: list[Block]


class Game:
    """A chain in which every kind of choice is open to the coalition.

    Each side has an identity that may register, and one that may leave the jail. Others' stake
    operations and evidence are pending. Each dead member has failed once, and the coalition is
    about to lead two views in a row.
    """

    def __init__(self, situation: Situation, seed: int) -> None:
        chance = random.Random(seed)
        self.roles = Roles(situation, chance)
        self.player = Player(situation, self.roles, seed)
        self.ledger = self.player.ledger
        self.root = self._prepare()
        self.epoch = self.player.epoch_after(self.root)
        self.stake = self.ledger.state(self.root.id).books.stake
        self.voters = self.player.voters(self.epoch)

        growing, shrinking, leaving, offender = self.roles.honest_members[4:8]
        exits = (
            Operation("unbond", shrinking, self.stake.bonded[shrinking] // 2, 0),
            Operation("unbond", leaving, self.stake.bonded[leaving], 0),
        )
        self.pending_operations = (
            *exits,
            Operation("top_up", growing, FREE_STAKE // 2, 0),
            Operation("register", self.roles.honest_newcomer, FREE_STAKE, 0),
            Operation("unjail", self.roles.honest_jailed, 0, 0),
        )
        conviction = offence("double_vote", offender, self.epoch.epoch)
        against_own = offence("double_vote", self.roles.own_members[0], self.epoch.epoch)
        self.pending_evidence = (conviction, against_own)

        signers = self.some_quorum(chance)
        usual = Content(signers, late_voters=bitmap(self.voters) & ~signers)
        first = usual._replace(operations=exits, evidence=(conviction,))
        self.baseline = Plan((first, *[usual] * (self.ledger.parameters.epoch_blocks - 1)))
        """Credit every vote, and include just what is pending and lowers the others' stake."""
        self.baseline_outcome = self.outcome(self.baseline)

    def outcome(self, plan: Plan) -> Outcome:
        """Play a plan, and go on for as long as the coalition can know the seeds."""
        chosen = self.player.play(self.root, plan)
        return Outcome(chosen, self.player.play_calmly(chosen[-1]))

    def some_quorum(self, chance: random.Random) -> int:
        """Return a bitmap of the coalition's members, and of just enough others for a quorum."""
        weights = self.epoch.weights.weights
        signers = [who for who in self.voters if who in self.roles.coalition]
        others = [who for who in self.voters if who not in signers]
        chance.shuffle(others)
        while sum(weights[who] for who in signers) < self.epoch.quorum:
            signers.append(others.pop())
        return bitmap(signers)

    def _prepare(self) -> Block:
        """Play the epochs before the coalition's own, and return the last block."""
        roles = self.roles
        player = self.player
        root = self.ledger.genesis_block
        calm, *rest = player.calm_plan(root).contents
        jailed = (roles.honest_jailed, roles.own_jailed)
        convicting = calm._replace(evidence=tuple(offence("tc_rule", who, 1) for who in jailed))
        blocks = player.play(root, Plan((convicting, *rest)))
        untried = set(roles.dead)
        for _ in range(_EPOCHS_TO_PREPARE):
            untried -= self._failed_leaders(root, blocks)
            root = blocks[-1]
            blocks = player.play_calmly(root)
            is_own = [block.proposer in roles.coalition for block in blocks]
            has_served = root.epoch > self.ledger.parameters.stake.jail_epochs
            if has_served and not untried and (True, True) in pairwise(is_own):
                return root
        raise AssertionError(f"no fitting epoch among the first {_EPOCHS_TO_PREPARE}")

    def _failed_leaders(self, root: Block, blocks: list[Block]) -> set[ValidatorId]:
        epoch = self.player.epoch_after(root)
        skipped = [view for each in blocks for view in range(each.justify.view + 1, each.view)]
        return {self.player.leader(epoch, view, root.id) for view in skipped}


def offence(kind: str, who: ValidatorId, epoch: int, view: int = 3) -> Evidence:
    """Return valid evidence of one of `evidence.KINDS`, for a view of at least 3."""
    parent = bytes(32)
    proper = Block(epoch, view, 1, who, parent, QC(epoch, view - 1, parent, 1))
    without_tc = Block(epoch, view, 1, who, parent, QC(epoch, view - 2, parent, 1))
    vote = Vote(epoch, view, proper.id, who)
    wrong_vote = vote._replace(block=without_tc.id)
    stale = Timeout(epoch, view, 0, parent, who)
    found = {
        "double_vote": evidence.double_vote(vote, wrong_vote),
        "double_proposal": evidence.double_proposal(proper, without_tc),
        "stale_timeout": evidence.stale_timeout(vote, proper, stale),
        "tc_rule": evidence.tc_rule(wrong_vote, without_tc),
    }[kind]
    assert found is not None
    return found
