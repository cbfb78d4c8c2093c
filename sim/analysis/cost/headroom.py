"""How far the load of a run may grow within the limits that a bill checks and no run applies.

These are the providers' limits on connections and volumes, and a machine's memory and disk. With
unlimited links between clouds, the VPN gateways count too.
"""

from __future__ import annotations

from math import sqrt

from sim.engine.judging.machine_use import MachineAccount
from sim.scenario import demand, sizing
from sim.scenario.model import Scenario

_PRECISION = 1.01


def beyond_limits(account: MachineAccount, stated: Scenario, load: float = 1.0) -> list[str]:
    """Return a sentence for each limit that a run would exceed at `load` times its requests.

    The disks follow the `stated` scenario, whose load the run may have held at its peak.
    """
    exceeded = sizing.exceeded_limits(account.provider_uses(load=load))
    scaled = demand.at_load(stated, demand.WHOLE * load)
    return [*exceeded, *sizing.exhausted(scaled)]


def first_limit(account: MachineAccount, stated: Scenario, most: float) -> tuple[float, str] | None:
    """Return the highest load factor within all limits, and a sentence on the limit that binds.

    Returns None if even the factor `most` does. The factor is 1 if the run itself exceeds a limit.
    """
    low, high = 1.0, max(1.0, most)
    if not (exceeded := beyond_limits(account, stated, high)):
        return None
    while high > low * _PRECISION:
        middle = sqrt(low * high)
        if found := beyond_limits(account, stated, middle):
            high, exceeded = middle, found
        else:
            low = middle
    return low, exceeded[0]
