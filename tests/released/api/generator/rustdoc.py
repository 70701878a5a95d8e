"""Reads rustdoc's JSON for tachometer and its sub-crates, and follows re-exports between them."""

import json
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Json = Any
ItemPath = tuple[str, ...]
# An item's identity across crates: its namespace and the path of its definition.
Key = tuple[str, ItemPath]

# The format that Rust 1.95 writes.
FORMAT_VERSION = 57
ROOT = "tachometer"


def tagged(value: Json) -> tuple[str, Json]:
    """Splits a serialized Rust enum into its variant and its content."""
    if isinstance(value, str):
        return value, None
    ((tag, content),) = value.items()
    return tag, content


def is_hidden(item: Json) -> bool:
    return any("doc(hidden)" in str(attribute) for attribute in item["attrs"])


def is_public(item: Json) -> bool:
    return item["visibility"] == "public" and not is_hidden(item)


class Crate:
    """The JSON of one crate. IDs are only meaningful within it."""

    def __init__(self, file: Path, renamed: dict[str, str]) -> None:
        data = json.loads(file.read_text(encoding="utf-8"))
        if data["format_version"] != FORMAT_VERSION:
            raise SystemExit(
                f"{file} has format {data['format_version']}, not {FORMAT_VERSION}: use Rust 1.95"
            )
        self.items: dict[int, Json] = {int(id_): item for id_, item in data["index"].items()}
        self.paths: dict[int, Json] = {int(id_): path for id_, path in data["paths"].items()}
        self.root: int = data["root"]
        for summary in self.paths.values():
            crate = data["external_crates"].get(str(summary["crate_id"]))
            if crate and (name := renamed.get(Path(crate["path"]).name)):
                summary["path"][0] = name

    def key(self, id_: int) -> Key | None:
        summary = self.paths.get(id_)
        if summary is None:
            return None
        kind, path = summary["kind"], tuple(summary["path"])
        if kind == "macro":
            return "macro", (path[0], path[-1])
        return ("value" if kind in ("function", "constant", "static") else "type"), path


@dataclass(frozen=True)
class Definition:
    crate: Crate
    item: Json


class Library:
    """The items that users can name, starting from the root of the `tachometer` crate."""

    def __init__(self, files: Iterable[Path], renamed: dict[str, str]) -> None:
        self.crates = {file.stem: Crate(file, renamed) for file in files}
        self.definitions: dict[Key, Definition] = {}
        for crate in self.crates.values():
            for id_, item in crate.items.items():
                if item["crate_id"] == 0 and (key := crate.key(id_)):
                    self.definitions[key] = Definition(crate, item)
        # All public paths of each item, the shortest first.
        self.public: dict[Key, list[ItemPath]] = {}
        root = self.crates[ROOT]
        self._visit(Definition(root, root.items[root.root]), (ROOT,))
        for paths in self.public.values():
            paths.sort(key=lambda path: (len(path), path))

    def _visit(self, module: Definition, parent: ItemPath) -> None:
        for name, key in self._members(module):
            path = (*parent, name)
            self.public.setdefault(key, []).append(path)
            definition = self.definitions.get(key)
            if definition and "module" in definition.item["inner"]:
                self._visit(definition, path)

    def _members(self, module: Definition) -> Iterator[tuple[str, Key]]:
        crate = module.crate
        for id_ in module.item["inner"]["module"]["items"]:
            item = crate.items[id_]
            if not is_public(item):
                continue
            use = item["inner"].get("use")
            if use and use["is_glob"] and use["id"] in crate.items:
                # A private module has no path, so it can only be found by its ID.
                yield from self._members(Definition(crate, crate.items[use["id"]]))
                continue
            key = crate.key(use["id"] if use else id_)
            if key is None:
                raise SystemExit(f"cannot resolve the public item {item['name'] or use['source']}")
            if use and use["is_glob"]:
                yield from self._members(self.definitions[key])
            else:
                yield (use["name"] if use else item["name"]), key

    def impls(self) -> Iterator[Definition]:
        """Every impl block and auto trait, without the copies of blanket impls on each type."""
        for crate in self.crates.values():
            for item in crate.items.values():
                impl = item["inner"].get("impl")
                if not impl or impl["blanket_impl"] or impl["is_negative"] or is_hidden(item):
                    continue
                if item["crate_id"] == 0 or impl["is_synthetic"]:
                    yield Definition(crate, item)
