"""Closed forms and exact recursions for lookups, queues, races and registries."""

from __future__ import annotations

from collections.abc import Iterable
from math import comb, exp, factorial, lgamma, log, log1p, prod, sqrt

import numpy as np
from numpy.typing import NDArray


def closest_at_least(size: int, k: int, distance: int) -> float:
    """Return the probability that the closest of k of `size` nodes is at `distance` or beyond.

    k distinct nodes, uniform over distances 0 .. size - 1; all of them if there are no more than k.
    """
    if distance <= 0:
        return 1.0
    if size <= k or distance > size - k:
        return 0.0
    return prod((size - distance - i) / (size - i) for i in range(k))


def hops_distribution(bits: int, k: int) -> NDArray[np.float64]:
    """Return the probability of 0, 1, .. `bits` hops between two uniform nodes, perhaps the same.

    A full id space of 2**bits nodes, each with k distinct uniform contacts in every bucket, greedy
    forwarding: from a distance of i + 1 bits the contacts lie uniformly in the 2**i nodes around
    the key, and the closest of them is next, at h + 1 bits with probability P(>= 2**h) -
    P(>= 2**(h + 1)). Its law depends on i alone, so this is exact.

    Source: the random graph of Cai and Devroye, "A Probabilistic Analysis of Kademlia Networks",
    ISAAC 2013, arXiv:1309.5866, in its version with fixed ids. They give asymptotics (hops tend to
    c_k log n); this finite recursion is derived here.
    """
    laws = np.zeros((bits, bits + 1))  # row i: from a distance of i + 1 bits
    for i in range(bits):
        tails = np.array([closest_at_least(1 << i, k, 1 << h) for h in range(i + 1)])
        laws[i, 1] = 1 - tails[0]
        laws[i, 1:] += (tails[:-1] - tails[1:]) @ laws[:i, :-1]
    whole: NDArray[np.float64] = 2.0 ** (np.arange(bits) - bits) @ laws
    whole[0] = 2.0**-bits
    return whole


def mean_hops(bits: int, k: int) -> float:
    """Return the mean of `hops_distribution`. For k = 1 this is bits / 2."""
    return float(np.arange(bits + 1) @ hops_distribution(bits, k))


def poisoned_success(law: Iterable[float], malicious: float) -> float:
    """Return the share of recursive lookups whose one path meets no poisoner.

    `law`: probability of 0, 1, .. hops without poisoners. Each hop, the last included, reaches a
    node that is malicious with probability `malicious`, wherever it is: the sum over h of
    P(h) (1 - malicious)**h. Silent nodes are not covered: a lookup routes around them.
    """
    return float(sum(p * (1 - malicious) ** h for h, p in enumerate(law)))


# -- queues -------------------------------------------------------------------------------------


def erlang_c(servers: int, load: float) -> float:
    """Return the probability that an arrival of M/M/c waits; `load` < `servers`, in erlangs.

    Source: Erlang, "Solution of some problems in the theory of probabilities of significance in
    automatic telephone exchanges", 1917; Kleinrock, "Queueing Systems", volume 1, section 3.5.
    """
    below = sum(load**k / factorial(k) for k in range(servers))
    last = load**servers / factorial(servers) * servers / (servers - load)
    return last / (below + last)


def wait_m_m_c(servers: int, utilisation: float) -> float:
    """Return the mean wait in M/M/c, in units of the mean service, by Erlang's C."""
    load = servers * utilisation
    return erlang_c(servers, load) / (servers - load)


def wait_m_d_1(utilisation: float) -> float:
    """Return the mean wait in M/D/1, in units of the service (Pollaczek and Khinchine)."""
    return utilisation / (2 * (1 - utilisation))


def clique_units(n: int, f: int) -> int:
    """Return the time of one decision of basic HotStuff in a clique, in message processing times.

    T = (4n - f + 4) / mu, if every message takes 1/mu of its receiver's processor and links have no
    delay. Source: Chan, Tay, Yen, "A Performance Analysis of BFT Consensus for Blockchains",
    arXiv:2411.07622.
    """
    return 4 * n - f + 4


def chained_clique_units(n: int, f: int) -> int:
    """Return the time from proposal to commit in chained HotStuff with a fixed leader.

    Derived here, from `clique_units`. That is read as the leader's queue: n - f new-views; thrice
    its own proposal and n votes, all of which come before the next phase's although n - f suffice;
    the decision. A view of the chained protocol is a phase, so that a block takes all but the
    new-views, with three differences of this simulator:
    - a validator's vote for its own proposal costs it nothing: 3 less;
    - a computer signs in the order of its queue, so that the last proposal leaves after the f
      votes which its certificate did without: f more;
    - a certificate is n - f signatures that do not aggregate, checked with each of the four
      proposals: 4 (n - f) more.
    """
    return clique_units(n, f) - (n - f) - 3 + f + 4 * (n - f)


# -- races --------------------------------------------------------------------------------------


def nakamoto(q: float, z: int) -> float:
    """Return how often an attacker with a share q of the blocks draws level after z confirmations.

    The honest chain takes its expected time for z blocks, so that the attacker's progress is
    Poisson. Source: Nakamoto, "Bitcoin: A Peer-to-Peer Electronic Cash System", 2008, section 11.
    """
    p = 1 - q
    mean = z * q / (1 - q)
    law = [exp(-mean) * mean**k / factorial(k) for k in range(z + 1)]
    return 1 - sum(law[k] * (1 - (q / p) ** (z - k)) for k in range(z + 1))


def rosenfeld(q: float, z: int) -> float:
    """Return the probability of `nakamoto` for the case that both chains grow at random.

    The attacker's progress is then negative binomial. Source: Rosenfeld, "Analysis of
    Hashrate-Based Double Spending", arXiv:1402.2009, equation 1, in which drawing level suffices.
    """
    p = 1 - q
    law = [comb(k + z - 1, k) * p**z * q**k for k in range(z + 1)]
    return 1 - sum(law[k] * (1 - (q / p) ** (z - k)) for k in range(z + 1))


def forking_growth(bad: float) -> float:
    """Return the share of blocks of chained HotStuff that survive leaders who fork.

    `bad`: their share of the views, drawn independently. Such a leader builds on the lock, two
    blocks below the highest certificate, so a block survives where the next two leaders are good.
    Derived here, for the attack of Gai et al. (Bamboo), arXiv:2103.00777.
    """
    return (1 - bad) ** 2


def silent_growth(bad: float) -> float:
    """Return the share of blocks that survive if a share `bad` of the leaders is silent.

    The votes for a block go to the next leader, so the block survives if that one is honest.
    """
    return 1 - bad


# -- registries ---------------------------------------------------------------------------------


def blocked(load: float) -> float:
    """Return the share of arrivals that one server without a queue turns away.

    `load` is the mean number of arrivals per service time; the distribution of service times does
    not matter. Source: Erlang's loss formula and its insensitivity (Kleinrock, volume 1, section
    3.6).
    """
    return load / (1 + load)


def fastest(count: int, needed: int) -> float:
    """Return the mean of the `needed`-th smallest of `count` exponentials of mean 1.

    Source: Renyi, "On the theory of order statistics", Acta Math. Acad. Sci. Hung. 4 (1953).
    """
    return sum(1 / (count - i) for i in range(needed))


def hottest(balls: int, bins: int) -> float:
    """Return the expected load of the fullest of `bins`, if balls are placed uniformly.

    P(max <= x) is taken as P(Binomial(balls, 1 / bins) <= x)**bins, bins being almost independent.
    Source for the regime: Raab and Steger, "Balls into bins - a simple and tight analysis",
    RANDOM 1998.
    """
    mean = balls / bins
    sigma = sqrt(mean * (1 - 1 / bins))
    first, last = int(mean - 2 * sigma), int(mean + 9 * sigma)
    logs = [
        lgamma(balls + 1) - lgamma(k + 1) - lgamma(balls - k + 1)
        - k * log(bins) + (balls - k) * log1p(-1 / bins)
        for k in range(last)
    ]  # fmt: skip
    below = np.cumsum(np.exp(logs))[first:]
    return float(first + (1 - below**bins).sum())
