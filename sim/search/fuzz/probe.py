"""The earlier import path of `sim.search.probe`."""

from sim.search.probe import *  # noqa: F403
