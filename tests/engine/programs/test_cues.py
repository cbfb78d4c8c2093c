"""The search recognises leaders and commits in a program's replies without reading messages."""

from sim.search.explore.programs.cues import CATCH_UP, COMMIT, LEAD, CueReader


def sends(kind, receivers=(1, 2), **labels):
    return [{"do": "send", "to": to, "kind": kind, "data": "", **labels} for to in receivers]


def leads(*replies):
    reader = CueReader(3, "append")
    return [any(cue.label == LEAD for cue in reader.read(0, reply)) for reply in replies]


def test_a_leader_takes_the_lead_once_in_each_view() -> None:
    first = [sends(kind, view=1) for kind in ("vote", "append", "append", "heartbeat", "append")]
    assert leads(*first, sends("append", view=3)) == [False, True, False, False, False, True]


def test_without_views_a_leader_takes_the_lead_after_another_label() -> None:
    replies = [sends(kind) for kind in ("vote", "append", "append", "vote", "append")]
    assert leads(*replies) == [False, True, False, False, True]


def test_two_messages_to_one_validator_are_not_a_leaders() -> None:
    assert leads(sends("append", receivers=(1, 1))) == [False]


def test_only_commits_at_the_highest_height_are_cues() -> None:
    reader = CueReader(3, "")
    commits = [(0, 1), (0, 2), (1, 1), (1, 2)]
    cues = [
        cue for node, at in commits for cue in reader.read(node, [{"do": "commit", "height": at}])
    ]
    assert [(cue.label, cue.node) for cue in cues] == [(COMMIT, 0), (COMMIT, 0), (CATCH_UP, 1)]
