"""Judge a network by the performance targets of the Phase 7 design.

`timed`, `of_runs`, `of_losses` and `of_forks` measure `Figure`s without knowing any limit.
`verdicts` judges them by the limits of `catalogue`, and `answer` puts the result into words.
"""
