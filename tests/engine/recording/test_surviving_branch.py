"""Which branch of a fork survives. A block's id spells its path, so `ab` is a child of `a`."""

from types import SimpleNamespace

import pytest

from sim.engine.recording.surviving_branch import surviving_branch


def blocks(paths):
    return [SimpleNamespace(id=path, parent=path[:-1], height=len(path)) for path in paths.split()]


@pytest.mark.parametrize(
    ("last_commits", "expected"),
    [
        ("abc az az", "a az"),
        ("ab abc az", "a ab abc"),
        ("abc az", "a ab abc"),
        ("a a az", "a az"),
    ],
    ids=["more holders", "holders at several heights", "a tie", "holders before the fork"],
)
def test_the_side_with_more_last_commits_survives(last_commits, expected):
    branch = surviving_branch(blocks("a ab abc az"), 1, last_commits.split())
    assert branch == set(expected.split())


def test_the_branch_extends_the_blocks_that_are_written():
    assert surviving_branch(blocks("ab z zy zyx"), 2, ["zyx"]) == {"ab"}
