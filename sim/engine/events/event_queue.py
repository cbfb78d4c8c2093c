"""The engine's events and their queue, as this process runs them.

With interpreted validators, they are SimPy's events in SimPy's heap (`simpy_queue`). With compiled
ones, they are machine code with the same interface and the same order (`compiled_queue`), because a
compiled class cannot inherit from `simpy.Event`. Type checkers see the compiled classes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.compiled.arrays import IS_PACKED

__all__ = ["EventQueue", "QueuedCall", "QueuedEvent"]

if TYPE_CHECKING or IS_PACKED:
    from sim.engine.events.compiled_queue import CompiledQueue as EventQueue
    from sim.engine.events.compiled_queue import NativeCall as QueuedCall
    from sim.engine.events.compiled_queue import NativeEvent as QueuedEvent
else:
    from sim.engine.events.simpy_queue import EngineCall as QueuedCall
    from sim.engine.events.simpy_queue import EngineEvent as QueuedEvent
    from sim.engine.events.simpy_queue import SimPyQueue as EventQueue
