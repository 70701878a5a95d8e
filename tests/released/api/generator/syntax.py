"""Prints rustdoc's types, bounds and generics as Rust source for use outside the library."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace

from rustdoc import Crate, Json, Key, tagged


class UnnameableError(Exception):
    """A signature mentions an item that has no public path."""


def angled(parts: Iterable[str]) -> str:
    text = ", ".join(parts)
    return f"<{text}>" if text else ""


@dataclass(frozen=True)
class Generics:
    """Generic parameters, with all of their bounds moved to the `where` clause."""

    parameters: tuple[str, ...] = ()
    predicates: tuple[str, ...] = ()

    def __add__(self, other: "Generics") -> "Generics":
        # Lifetimes must come first.
        parameters = sorted(self.parameters + other.parameters, key=lambda p: p[0] != "'")
        predicates = dict.fromkeys(self.predicates + other.predicates)
        return Generics(tuple(parameters), tuple(predicates))

    @property
    def names(self) -> list[str]:
        return [parameter.removeprefix("const ").split(":")[0] for parameter in self.parameters]

    @property
    def types(self) -> list[str]:
        return [name for name in self.parameters if not name.startswith(("'", "const "))]

    @property
    def declaration(self) -> str:
        return angled(self.parameters)

    @property
    def where(self) -> str:
        return " where " + ", ".join(self.predicates) if self.predicates else ""


@dataclass(frozen=True)
class Printer:
    crate: Crate
    # Returns the public path of an item, or raises `UnnameableError`.
    name: Callable[[Key], str]
    self_type: str = "Self"
    # The trait that `Self::Name` refers to, where rustdoc leaves it out.
    self_trait: str = ""
    # Returns a name for an elided lifetime.
    elided: Callable[[], str] | None = None

    def lifetime(self, name: str | None) -> str:
        if name in (None, "'_") and self.elided:
            return self.elided()
        return name or ""

    def path(self, path: Json, constraints: Iterable[str] = ()) -> str:
        key = self.crate.key(path["id"])
        if key is None:
            raise UnnameableError(path["path"])
        return self.name(key) + self.arguments(path["args"], constraints)

    def arguments(self, arguments: Json, constraints: Iterable[str] = ()) -> str:
        if not arguments:
            return angled(constraints)
        tag, content = tagged(arguments)
        if tag == "parenthesized":
            return self._callable(content["inputs"], content["output"])
        parts = [self._argument(argument) for argument in content["args"]]
        for constraint in content["constraints"]:
            name = constraint["name"] + self.arguments(constraint["args"])
            kind, binding = tagged(constraint["binding"])
            is_equality = kind == "equality"
            value = f" = {self._argument(binding)}" if is_equality else f": {self.bounds(binding)}"
            parts.append(name + value)
        return angled([*parts, *constraints])

    def _argument(self, argument: Json) -> str:
        tag, content = tagged(argument)
        if tag == "lifetime":
            return self.lifetime(content)
        return self.type(content) if tag == "type" else str(content["expr"])

    def _callable(self, inputs: Iterable[Json], output: Json) -> str:
        # Lifetimes elided in `Fn(&T)` and `fn(&T)` are higher-ranked and must stay elided.
        inner = replace(self, elided=None)
        result = f" -> {inner.operand(output)}" if output else ""
        return f"({', '.join(map(inner.type, inputs))}){result}"

    def _binder(self, parameters: Json) -> str:
        return f"for{angled(p['name'] for p in parameters)} " if parameters else ""

    def bounds(self, bounds: Iterable[Json]) -> str:
        return " + ".join(map(self._bound, bounds))

    def _bound(self, bound: Json) -> str:
        tag, content = tagged(bound)
        if tag == "outlives":
            return self.lifetime(content)
        if tag == "use":
            return f"use<{', '.join(tagged(captured)[1] for captured in content)}>"
        maybe = "?" if content["modifier"] == "maybe" else ""
        return self._binder(content["generic_params"]) + maybe + self.path(content["trait"])

    def operand(self, type_: Json) -> str:
        """Prints a type in a position where a `+` would be ambiguous."""
        text = self.type(type_)
        return f"({text})" if text.startswith(("dyn ", "impl ")) and " + " in text else text

    def type(self, type_: Json) -> str:
        tag, content = tagged(type_)
        match tag:
            case "resolved_path":
                return self.path(content)
            case "generic":
                return self.self_type if content == "Self" else str(content)
            case "primitive":
                return "!" if content == "never" else str(content)
            case "tuple":
                comma = "," if len(content) == 1 else ""
                return f"({', '.join(map(self.type, content))}{comma})"
            case "slice":
                return f"[{self.type(content)}]"
            case "array":
                return f"[{self.type(content['type'])}; {content['len']}]"
            case "borrowed_ref":
                lifetime = self.lifetime(content["lifetime"])
                prefix = (f"{lifetime} " if lifetime else "") + "mut " * content["is_mutable"]
                return f"&{prefix}{self.operand(content['type'])}"
            case "raw_pointer":
                kind = "mut" if content["is_mutable"] else "const"
                return f"*{kind} {self.operand(content['type'])}"
            case "impl_trait":
                return f"impl {self.bounds(content)}"
            case "dyn_trait":
                parts = [
                    self._binder(bound["generic_params"]) + self.path(bound["trait"])
                    for bound in content["traits"]
                ]
                if content["lifetime"]:
                    parts.append(self.lifetime(content["lifetime"]))
                return "dyn " + " + ".join(parts)
            case "function_pointer":
                inputs = [input_ for _, input_ in content["sig"]["inputs"]]
                prefix = self._binder(content["generic_params"])
                prefix += "unsafe " * content["header"]["is_unsafe"]
                return f"{prefix}fn{self._callable(inputs, content['sig']['output'])}"
            case "qualified_path":
                return self._projection(content)
        raise SystemExit(f"unsupported kind of type: {tag}")

    def _projection(self, projection: Json) -> str:
        base, trait = self.type(projection["self_type"]), projection["trait"]
        name = projection["name"] + self.arguments(projection["args"])
        if trait and trait["path"]:
            return f"<{base} as {self.path(trait)}>::{name}"
        if projection["self_type"] == {"generic": "Self"} and self.self_trait:
            return f"<{base} as {self.self_trait}>::{name}"
        return f"{base}::{name}"

    def generics(self, generics: Json) -> Generics:
        parameters, predicates = [], []
        for parameter in generics["params"]:
            name = parameter["name"]
            tag, content = tagged(parameter["kind"])
            if tag == "const":
                parameters.append(f"const {name}: {self.type(content['type'])}")
            elif not content.get("is_synthetic") and name != "'_":
                parameters.append(name)
                is_type = tag == "type"
                bound = self.bounds(content["bounds"]) if is_type else "+".join(content["outlives"])
                if bound:
                    predicates.append(f"{name}: {bound}")
        for predicate in generics["where_predicates"]:
            tag, content = tagged(predicate)
            if tag == "lifetime_predicate":
                predicates.append(f"{content['lifetime']}: {' + '.join(content['outlives'])}")
            else:
                subject = self._binder(content["generic_params"]) + self.type(content["type"])
                predicates.append(f"{subject}: {self.bounds(content['bounds'])}")
        return Generics(tuple(parameters), tuple(predicates))
