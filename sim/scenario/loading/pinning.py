"""Makes an override hold at every point of a sweep, which would otherwise replace its value."""

from __future__ import annotations

from collections.abc import Sequence

from sim.scenario.loading.settle import node_at
from sim.settings.document import YamlNode

_DESIGNS = ("grid", "zip", "sobol")


def _axes(root: YamlNode) -> dict[str, YamlNode]:
    """Return the sweep's own map of axes, which is empty if there is no well-formed sweep."""
    nodes = (node_at(root, ("sweep", design)) for design in _DESIGNS)
    return next((node.content for node in nodes if node and isinstance(node.content, dict)), {})


def enclosing_axes(root: YamlNode, names: list[str]) -> list[tuple[list[str], list[YamlNode]]]:
    """Return the path and the values of each axis that varies a whole section around a setting."""
    return [
        (steps, values.content)
        for path, values in _axes(root).items()
        if (steps := path.split(".")) != names and steps == names[: len(steps)]
        if isinstance(values.content, list)
    ]


def pin_axes(root: YamlNode, names: list[str], value: YamlNode | None) -> None:
    """Remove the axes whose settings an override states or, if `value` is None, removes.

    An axis inside a replaced section stays if the new section does not state its setting, or if
    the sweep is itself an override. The sweep goes with its last axis.
    """
    axes = _axes(root)
    outer = node_at(root, names[:-1])
    is_item = outer is not None and isinstance(outer.content, list) and names[-1].isdecimal()
    is_item_removed = is_item and value is None
    depth = len(names) - 1
    kept = {}
    moved = {}
    for path, values in axes.items():
        steps = path.split(".")
        if steps == names:
            continue
        if steps[: len(names)] == names:
            if values.place.file != "--set" and _decides(value, steps[len(names) :]):
                continue
        elif is_item_removed and steps[:depth] == names[:depth]:
            # The later items of the list move up.
            index = "".join(steps[depth : depth + 1])
            if index.isdecimal() and int(index) > int(names[depth]):
                steps[depth] = str(int(index) - 1)
        kept[".".join(steps)] = values
        moved[path] = ".".join(steps)
    if (named := node_at(root, ("sweep", "names"))) and isinstance(named.content, dict):
        # The names of a grid's values follow their axes.
        stated = named.content.items()
        named.content = {moved.get(k, k): v for k, v in stated if k in moved or k not in axes}
    if axes and not kept:
        assert isinstance(root.content, dict)
        del root.content["sweep"]
    axes.clear()
    axes.update(kept)


def _decides(value: YamlNode | None, steps: Sequence[str]) -> bool:
    """Return whether the new value of a section leaves no setting at a path inside it to vary."""
    if value is None or not steps or not isinstance(value.content, dict | list):
        return True
    inner = node_at(value, steps[:1])
    return isinstance(value.content, list) if inner is None else _decides(inner, steps[1:])
