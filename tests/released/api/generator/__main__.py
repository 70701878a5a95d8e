"""Generates the API checks of a release: `python3 tests/released/api/generator COMMIT`.

Each check is compiled against the release itself, and goes to the file of the smallest feature set
with which it compiles there. Checks that an earlier release already has are left out.
"""

import argparse
import re
import sys
from collections.abc import Callable

from checks import Checks
from release import CONFIGURATIONS, PACKAGE, Release
from rustdoc import ItemPath, Key, Library
from syntax import UnnameableError

PRELUDE = re.compile(
    "AsRef|Box|Clone|Copy|Default|Drop|Eq|Fn|FnMut|FnOnce|From|Into|IntoIterator|Iterator|Option|"
    "Ord|PartialEq|PartialOrd|Send|Sized|String|Sync|TryFrom|Unpin|Vec"
)
# Crates whose items users name through another crate.
FACADES = {
    "alloc": "std",
    "axum_core": "axum",
    "core": "std",
    "futures_core": "futures_util",
    "openraft_rt": "openraft_0_10",
    "serde_core": "serde",
}


def import_line(path: str) -> str:
    return f"use {path} as _;"


def candidates(definition: ItemPath) -> list[str]:
    """Lists where another crate may export an item: where it is defined, or in a parent module."""
    crate, *modules, name = definition
    if (PRELUDE.fullmatch(name) and crate in ("alloc", "core")) or definition == (
        "core",
        "result",
        "Result",
    ):
        return [name]
    root = FACADES.get(crate, crate)
    return ["::".join([root, *modules[:n], name]) for n in range(len(modules), -1, -1)]


def generate(release: Release) -> dict[str, list[str]]:
    """Returns the checks for each configuration."""
    library = Library(release.document(), release.renamed())
    # The first pass collects the items of other crates; the second knows their public paths.
    foreign: dict[Key, list[str]] = {}

    def name(key: Key) -> str:
        if key in library.public:
            return "::".join(library.public[key][0])
        if key[1][0] in library.crates or not foreign.setdefault(key, candidates(key[1])):
            raise UnnameableError("::".join(key[1]))
        return foreign[key][0]

    Checks(library, name).all()
    qualified = sorted({path for paths in foreign.values() for path in paths if "::" in path})
    private = release.rejected(map(import_line, qualified), "all")
    for key, paths in foreign.items():
        paths[:] = [path for path in paths if import_line(path) not in private]
        if not paths:
            print(f"note: no public path for {'::'.join(key[1])}", file=sys.stderr)
    generator = Checks(library, name)
    checks = generator.all()
    for note in sorted(generator.incomplete):
        print(f"note: {note}, which users cannot name", file=sys.stderr)

    errors = release.rejected((check.code for check in checks), "all")
    if wrong := [check.code for check in checks if check.code in errors and not check.is_guess]:
        details = "".join(f"{code}\n    {errors[code]}\n" for code in wrong)
        raise SystemExit(f"{details}{len(wrong)} checks fail against the release itself")
    remaining = [check.code for check in checks if check.code not in errors]

    imports = [line for line in remaining if line.startswith("use ")]
    imports += [import_line(paths[0]) for paths in foreign.values() if paths and "::" in paths[0]]
    # Filtering by path first spares the compiler thousands of slow name resolution errors.
    absent = {line.split()[1] for line in release.rejected(imports, "none")}
    is_candidate: dict[str, Callable[[str], bool]] = {
        "none": lambda line: absent.isdisjoint(re.findall(r"\w+(?:::\w+)+", line)),
        "openraft": lambda line: bool(re.search(r"tachometer::facade::openraft\b", line)),
    }
    files = {}
    for configuration, wanted in is_candidate.items():
        lines = list(filter(wanted, remaining))
        errors = release.rejected(lines, configuration)
        files[configuration] = [line for line in lines if line not in errors]
        remaining = sorted(set(remaining) - set(files[configuration]))
    return files | {"all": remaining}


def implied_features(release: Release) -> str:
    """Lists each feature with the features that it enables directly."""
    return "".join(
        " ".join([f"{name}:", *(other for other in enabled if other in release.features)]) + "\n"
        for name, enabled in sorted(release.features.items())
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", help="the released commit, abbreviated as in the README")
    commit = parser.parse_args().commit
    release = Release(commit)
    files = generate(release)
    folder = PACKAGE / "src" / f"release_{commit}"
    folder.mkdir(exist_ok=True)
    known: set[str] = set()
    for configuration in CONFIGURATIONS:
        for other in PACKAGE.glob(f"src/release_*/{configuration}.rs"):
            if release.follows(other.parent.name.removeprefix("release_")):
                known.update(other.read_text(encoding="utf-8").splitlines())
        lines = [line for line in files[configuration] if line not in known]
        text = "\n".join([f"// Generated from commit {commit}. Do not edit.", *lines, ""])
        (folder / f"{configuration}.rs").write_text(text, encoding="utf-8")
        print(f"{configuration}: {len(files[configuration])} checks, {len(lines)} of them new")
    (folder / "features.txt").write_text(implied_features(release), encoding="utf-8")


if __name__ == "__main__":
    main()
