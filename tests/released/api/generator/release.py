"""A copy of a release, and a scratch package that compiles lines of Rust against it."""

import json
import os
import re
import shutil
import subprocess
import tomllib
from collections.abc import Iterable
from pathlib import Path

PACKAGE = Path(__file__).resolve().parent.parent
REPOSITORY = PACKAGE.parents[2]

# The feature sets that `.ci/api` checks, from smallest to largest. Without `singlethreaded`,
# openraft's own traits imply `Send + Sync`, which hides any such bound that the adapter adds.
CONFIGURATIONS = {"none": "", "openraft": "openraft,openraft/singlethreaded", "all": "all"}


class Release:
    def __init__(self, commit: str) -> None:
        self.commit = commit
        self.target = Path(os.environ.get("CARGO_TARGET_DIR", REPOSITORY / "target")).resolve()
        self.source = self.target / "api" / commit / "source"
        self.package = self.target / "api" / commit / "scratch"
        if not self.source.exists():
            git = ["git", "archive", commit]
            archive = subprocess.run(git, cwd=REPOSITORY, stdout=subprocess.PIPE, check=True).stdout
            self.source.mkdir(parents=True)
            subprocess.run(["tar", "-x"], cwd=self.source, input=archive, check=True)
        manifest = tomllib.loads((self.source / "Cargo.toml").read_text(encoding="utf-8"))
        self.features: dict[str, list[str]] = manifest["features"]
        self.crates = ["tachometer"] + [
            name
            for name in manifest["workspace"].get("dependencies", {})
            if name.startswith("tachometer-")
        ]
        self._create_package()

    def follows(self, other: str) -> bool:
        git = ["git", "merge-base", "--is-ancestor", other, f"{self.commit}^"]
        return subprocess.run(git, cwd=REPOSITORY, check=False).returncode == 0

    def _create_package(self) -> None:
        text = (PACKAGE / "Cargo.toml").read_text(encoding="utf-8")
        listed = set(re.findall(r'"tachometer/([\w-]+)"', text))
        if missing := sorted(self.features.keys() - listed - {"default"}):
            raise SystemExit(f"add these features to `all` in {PACKAGE}/Cargo.toml: {missing}")
        for newer in listed - self.features.keys():
            text = text.replace(f'"tachometer/{newer}",', "")
        text = text.replace('"../../.."', '"../source"').replace("doc = false\n", "")
        text = text.replace("[features]\n", '[features]\ndefault = ["all"]\n')
        (self.package / "src").mkdir(parents=True, exist_ok=True)
        (self.package / "src/lib.rs").write_text("")
        (self.package / "Cargo.toml").write_text(text + "\n[workspace]\n", encoding="utf-8")
        shutil.copy(self.source / "Cargo.lock", self.package)

    def _cargo(self, *arguments: str, **environment: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            ["cargo", *arguments, "--target-dir", str(self.target)],
            cwd=self.package,
            env=os.environ | environment,
            capture_output=True,
            text=True,
            check=False,
        )

    def document(self) -> list[Path]:
        """Returns rustdoc's JSON for each crate of the release, with all features."""
        folder = self.package / "json"
        if not folder.exists():
            result = self._cargo(
                "doc",
                "--no-deps",
                *(f"--package={name}" for name in ["released-api", *self.crates]),
                # Enables the JSON output on a stable toolchain.
                RUSTC_BOOTSTRAP="1",
                RUSTDOCFLAGS="-Zunstable-options --output-format=json --document-hidden-items",
            )
            if result.returncode:
                raise SystemExit(result.stderr)
            folder.mkdir()
            for name in self.crates:
                shutil.move(self.target / "doc" / f"{name.replace('-', '_')}.json", folder)
        return sorted(folder.iterdir())

    def renamed(self) -> dict[str, str]:
        """Maps the compiled file of each renamed dependency to the name that the checks use.

        Rustdoc gives two versions of a crate the same name, so only their files tell them apart.
        """
        metadata = ["cargo", "metadata", "--format-version=1"]
        output = subprocess.run(metadata, cwd=self.package, stdout=subprocess.PIPE, check=True)
        graph = json.loads(output.stdout)["resolve"]
        (root,) = (node for node in graph["nodes"] if node["id"] == graph["root"])
        names = {dependency["pkg"]: dependency["name"] for dependency in root["deps"]}
        result = self._cargo("check", "--message-format=json", RUSTC_BOOTSTRAP="1")
        if result.returncode:
            raise SystemExit(result.stderr)
        return {
            Path(file).name: name
            for record in map(json.loads, result.stdout.splitlines())
            if record["reason"] == "compiler-artifact"
            and (name := names.get(record["package_id"]))
            and name != record["target"]["name"]
            for file in record["filenames"]
        }

    def rejected(self, lines: Iterable[str], configuration: str) -> dict[str, str]:
        """Returns the lines that do not compile against the release, each with an error."""
        remaining = list(lines)
        errors: dict[str, str] = {}
        # An error in one phase of the compiler hides those of later phases.
        while True:
            text = "\n".join(["#![allow(warnings)]", *remaining])
            (self.package / "src/lib.rs").write_text(text, encoding="utf-8")
            features = f"--features={CONFIGURATIONS[configuration]}"
            result = self._cargo(
                "check", "--message-format=json", "--no-default-features", features
            )
            if result.returncode == 0:
                return errors
            found, others = {}, []
            for record in map(json.loads, result.stdout.splitlines()):
                message = record.get("message")
                if not message or message["level"] != "error":
                    continue
                others.append(message["rendered"])
                for span in message["spans"]:
                    while span["expansion"]:
                        span = span["expansion"]["span"]
                    if span["file_name"] == "src/lib.rs":
                        found[remaining[span["line_start"] - 2]] = message["message"]
            if not found:
                raise SystemExit("".join(others) + result.stderr)
            errors |= found
            remaining = [line for line in remaining if line not in found]
