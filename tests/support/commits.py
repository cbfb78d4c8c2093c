"""A recorder that keeps only the rows of the table `commits`."""

from sim.record.tables.recorder import NullRecorder


class Commits(NullRecorder):
    def __init__(self):
        self.rows = []

    def keeps(self, table):
        return table == "commits"

    def append_rows(self, table, names, rows):
        self.rows += rows if table == "commits" else []
