"""`python -m tests.evidence` is the released name of `python -m notebooks.evidence`."""

import runpy

if __name__ == "__main__":
    runpy.run_module("notebooks.evidence", run_name="__main__", alter_sys=True)
