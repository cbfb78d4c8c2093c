"""Judge a network by the performance targets of the Phase 7 design.

`timed`, `of_runs` and `of_losses` measure `Figure`s without knowing any limit. `verdicts` judges
them by the limits of `catalogue`, and `answer` puts the result into words.
"""
