"""The programs that `new --program` writes, from the templates in `programs/`."""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

from sim.extras import install_command


class ProgramStarter(NamedTuple):
    """The templates of a program and its scenario, and the shell command that prepares it."""

    node: str
    language: str
    scenario: str
    build: str = ""

    def texts(self, file: Path) -> dict[Path, str]:
        """Return the text of the scenario `file`, and those of the sources beside it."""

        def template(name: str) -> str:
            return (Path(__file__).with_name("programs") / name).read_text(encoding="utf-8")

        is_script = self.language == "py"
        scenario = template(self.scenario)
        scenario = scenario.replace("COMMAND", "[python, node.py]" if is_script else "[./node]")
        scenario = scenario.replace("FILES", "[node.py, wire.py]" if is_script else "[node]")
        wire = template("wire.py.txt" if is_script else f"wire.{self.language}")
        return {
            file.with_name(f"node.{self.language}"): template(self.node),
            file.with_name(f"wire.{self.language}"): wire,
            file: f"# First, in this folder: {self.build}\n{scenario}" if self.build else scenario,
        }


_GO = "go build -o node node.go wire.go"
STARTERS = {
    "python": ProgramStarter("python.txt", "py", "bft.yaml"),
    "go": ProgramStarter("go.go", "go", "bft.yaml", _GO),
    "rust": ProgramStarter("rust.rs", "rs", "bft.yaml", "rustc --edition 2021 -O node.rs"),
    # Debian's package golang-etcd-server-dev puts the library there.
    "etcd": ProgramStarter(
        "etcd.go", "go", "raft.yaml", f"GO111MODULE=off GOPATH=/usr/share/gocode {_GO}"
    ),
    "pysyncobj": ProgramStarter("pysyncobj.txt", "py", "raft.yaml", install_command("pysyncobj")),
}
