"""Reputation: one score per validator, updated once per epoch from its behaviour on the chain.

Scores are in ppm, and their decay uses fixed-point arithmetic.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

from sim.protocol.types import ValidatorId
from sim.protocol.units import PPM

_FIXED = 32


@dataclass(frozen=True, slots=True, kw_only=True)
class ReputationParameters:
    """The rules for reputation scores. All values are in ppm, except for numbers of epochs.

    - `attendance_gain_ppm` is the gain for voting on all blocks of an epoch, and `absence_loss_ppm`
      the loss for voting on none. Both apply pro rata.
    - `proposal_gain_ppm` is the gain for each committed proposal.
    - `offence_loss_ppm` is the fraction of the score lost for each proven offence.
    - `half_life_epochs` is the time in which an inactive score halves its distance to `prior_ppm`.
      If scores decay only once in `decay_every_epochs`, it is a number of these periods.
    - `vote_gain_ppm` is the gain for each vote that counts as attendance.
    - `penalties_ppm` pairs kinds of offence with the amount that each subtracts from the score.

    The defaults are assumptions. The Phase 7 design names the rules but gives no numbers.
    """

    prior_ppm: int = 500_000
    half_life_epochs: int = 8
    floor_ppm: int = 10_000
    ceiling_ppm: int = PPM
    attendance_gain_ppm: int = 20_000
    absence_loss_ppm: int = 40_000
    proposal_gain_ppm: int = 1_000
    offence_loss_ppm: int = 500_000
    history_epochs: int = 32
    vote_gain_ppm: int = 0
    penalties_ppm: tuple[tuple[str, int], ...] = ()
    decay_every_epochs: int = 1

    def __post_init__(self) -> None:
        if not 0 <= self.floor_ppm <= self.prior_ppm <= self.ceiling_ppm <= PPM:
            raise ValueError(
                f"need 0 <= floor {self.floor_ppm} <= prior {self.prior_ppm} "
                f"<= ceiling {self.ceiling_ppm} <= {PPM}"
            )
        if self.half_life_epochs < 1 or self.history_epochs < 1:
            raise ValueError("half_life_epochs and history_epochs must be at least 1")
        moves = (self.attendance_gain_ppm, self.absence_loss_ppm, self.proposal_gain_ppm)
        if min(moves) < 0 or not 0 <= self.offence_loss_ppm <= PPM:
            raise ValueError("gains and losses must not be negative, and no loss may exceed 100 %")


class Activity(NamedTuple):
    """A validator's activity in one epoch. `expected` is 0 if it was not a member."""

    expected: int
    attended: int
    proposals: int
    offences: int
    penalty_ppm: int = 0
    """The sum of the `penalties_ppm` of its offences."""


class ReputationState(NamedTuple):
    epoch: int
    """The epoch to which `scores` apply."""
    scores: tuple[int, ...]
    past: tuple[tuple[int, tuple[int, ...]], ...]
    """The (epoch, scores) of up to `history_epochs` earlier epochs, oldest first."""


def genesis_reputation(
    scores: Sequence[int], epoch: int, parameters: ReputationParameters
) -> ReputationState:
    """Return the initial state, with the scores clamped to floor and ceiling."""
    return ReputationState(epoch, tuple(_clamp(s, parameters) for s in scores), ())


def update(
    state: ReputationState, activities: Sequence[Activity], parameters: ReputationParameters
) -> ReputationState:
    """Return the state for the next epoch. `activities` is indexed by validator."""
    decays = state.epoch % parameters.decay_every_epochs == 0
    scores = tuple(
        _next_score(score, activity, parameters, decays=decays)
        for score, activity in zip(state.scores, activities, strict=True)
    )
    past = (*state.past, (state.epoch, state.scores))[-parameters.history_epochs :]
    return ReputationState(state.epoch + 1, scores, past)


def decayed_score(score: int, epochs: int, parameters: ReputationParameters) -> int:
    """Return `score` after `epochs` inactive epochs of exponential decay towards the prior."""
    for _ in range(epochs):
        distance = score - parameters.prior_ppm
        kept = abs(distance) * _decay_factor(parameters.half_life_epochs) >> _FIXED
        score = parameters.prior_ppm + (kept if distance >= 0 else -kept)
    return score


def score(state: ReputationState, validator: ValidatorId) -> int:
    """Return a validator's current score. Raises IndexError for an unknown validator."""
    return state.scores[validator]


def history(state: ReputationState, validator: ValidatorId) -> tuple[tuple[int, int], ...]:
    """Return a validator's (epoch, score) pairs, oldest first, ending with the current one."""
    known = (*state.past, (state.epoch, state.scores))
    return tuple((epoch, scores[validator]) for epoch, scores in known)


def top(state: ReputationState, count: int) -> tuple[tuple[ValidatorId, int], ...]:
    """Return the `count` best (validator, score) pairs, best first, with ties by lowest id."""
    ranked = sorted(enumerate(state.scores), key=lambda pair: (-pair[1], pair[0]))
    return tuple(ranked[:count])


def _next_score(
    score: int, activity: Activity, parameters: ReputationParameters, *, decays: bool
) -> int:
    """Return a score after one epoch's activity."""
    expected, attended, proposals, offences, penalty_ppm = activity
    if decays and attended == 0 and proposals == 0:
        idle = decayed_score(score, 1, parameters)
        # A member that stays away must not recover a low score through decay alone.
        score = idle if expected == 0 else min(score, idle)
    if expected:
        gain = parameters.attendance_gain_ppm * attended
        score += (gain - parameters.absence_loss_ppm * (expected - attended)) // expected
    score += parameters.proposal_gain_ppm * proposals + parameters.vote_gain_ppm * attended
    for _ in range(offences):
        score = score * (PPM - parameters.offence_loss_ppm) // PPM
    # Gains beyond the ceiling must not pay for a penalty.
    return _clamp(min(score, parameters.ceiling_ppm) - penalty_ppm, parameters)


def _clamp(score: int, parameters: ReputationParameters) -> int:
    return min(max(score, parameters.floor_ppm), parameters.ceiling_ppm)


@lru_cache(maxsize=64)
def _decay_factor(half_life_epochs: int) -> int:
    """Return 2^(-1/h) in units of 2^-32: the integer h-th root of 2^(32 h - 1), by bisection."""
    goal = 1 << (_FIXED * half_life_epochs - 1)
    low, high = 0, 1 << _FIXED
    while high - low > 1:
        middle = (low + high) >> 1
        if middle**half_life_epochs <= goal:
            low = middle
        else:
            high = middle
    return low
