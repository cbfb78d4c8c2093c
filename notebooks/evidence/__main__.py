"""Regenerate the measured figures of the README and the manual.

python -m notebooks.evidence           list the measurements, and say which are stale
python -m notebooks.evidence NAME...   measure these again, and write the pages
python -m notebooks.evidence stale     the same for all that are stale or outdated
python -m notebooks.evidence outdated  keep the stale ones for now, and mark them on their pages
python -m notebooks.evidence pages     only write the pages, from the stored data
python -m notebooks.evidence PAGE...   update the outputs and pictures of a page, e.g. guide/faults
"""

from __future__ import annotations

import sys
from collections.abc import Sequence

from notebooks.evidence.catalogue import MEASUREMENTS
from notebooks.evidence.measurement import outdated_names
from notebooks.evidence.pages import page_texts, stored_frames
from sim.record.folder.store import write_text
from tests.docs.examples import PAGES, renew_page


def _is_stale(name: str) -> bool:
    """A change that makes the small runs fail has changed their results too."""
    try:
        return MEASUREMENTS[name].is_stale()
    except Exception as error:
        print(f"the small runs of {name} fail: {error!r}", file=sys.stderr)
        return True


def _stale_names() -> list[str]:
    return [name for name in MEASUREMENTS if _is_stale(name)]


def _list() -> int:
    stale = _stale_names()
    for name, each in MEASUREMENTS.items():
        kept = "outdated" if name in outdated_names() else "current"
        print(f"{name:<18} {'STALE' if name in stale else kept:<8} {each.cost}")
    return 1 if stale else 0


def main(names: Sequence[str]) -> int:
    """Return the exit code: 1 if a figure is stale or a page fails, and 2 for an unknown name."""
    if not names:
        return _list()
    known = [*MEASUREMENTS, "stale", "outdated", "pages", *PAGES]
    if unknown := [name for name in names if name not in known]:
        print(__doc__, file=sys.stderr)
        print(f"{', '.join(unknown)}: choose from {', '.join(known)}", file=sys.stderr)
        return 2
    chosen = [name for name in names if name in MEASUREMENTS]
    if "stale" in names:
        chosen += [*_stale_names(), *outdated_names()]
    for name in [name for name in MEASUREMENTS if name in chosen]:
        print(f"measuring {name}: {MEASUREMENTS[name].cost}", flush=True)
        MEASUREMENTS[name].regenerate()
    for name in _stale_names() if "outdated" in names else ():
        MEASUREMENTS[name].mark_outdated()
    if any(name not in PAGES for name in names):
        for page, text in page_texts(stored_frames()).items():
            write_text(page, text)
    return max((renew_page(PAGES[name]) for name in names if name in PAGES), default=0)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
