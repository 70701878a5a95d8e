"""Turns each public item into lines of Rust that compile only while the item stays compatible.

Every check declares the generics and bounds that the item had in the release, and no others. An
added bound therefore cannot be satisfied, while a relaxed one still can.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from rustdoc import Definition, Json, Key, Library, is_hidden, is_public, tagged
from syntax import Generics, Printer, UnnameableError, angled

UNSTABLE_TRAITS = ("Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin")


@dataclass(frozen=True, order=True)
class Check:
    code: str
    # Rustdoc does not say whether this holds. It is kept if it compiles against the release.
    is_guess: bool = False


def scoped(items: str, *, is_guess: bool = False) -> Check:
    return Check(f"const _: () = {{ {items} }};", is_guess)


def function(generics: Generics, signature: str, body: str, *, is_guess: bool = False) -> Check:
    code = f"fn f{generics.declaration}{signature}{generics.where} {{ {body} }}"
    return scoped(code, is_guess=is_guess)


def implements(generics: Generics, type_: str, bounds: str, *, is_guess: bool = False) -> Check:
    declared, where = generics.declaration, generics.where
    trait = f"trait Is{declared}: {bounds}{where} {{}}"
    impl = f"impl{declared} Is{angled(generics.names)} for {type_}{where} {{}}"
    return scoped(f"{trait} {impl}", is_guess=is_guess)


def qualifiers(header: Json) -> str:
    return "".join(f"{word} " for word in ("const", "async", "unsafe") if header[f"is_{word}"])


def lifetime_namer(prefix: str, names: list[str]) -> Callable[[], str]:
    """Returns a function that makes up lifetime names and appends them to `names`."""

    def fresh() -> str:
        names.append(f"'{prefix}{len(names)}")
        return names[-1]

    return fresh


def call(printer: Printer, outer: Generics, path: str, item: Json) -> Iterator[Check]:
    """Calls a function from a wrapper that has the same signature."""
    own, sig, header = printer.generics(item["generics"]), item["sig"], item["header"]
    # `self` becomes an ordinary argument, which changes the elision rules: name every lifetime.
    lifetimes: list[str] = []
    naming = replace(printer, elided=lifetime_namer("e", lifetimes))
    inputs = [naming.type(type_) for _, type_ in sig["inputs"]]
    mentioned = re.findall(r"'\w+", " ".join(inputs))
    has_receiver = bool(inputs) and sig["inputs"][0][0] == "self" and inputs[0].startswith("&")
    source = (mentioned if has_receiver else lifetimes or mentioned) or ["'static"]
    output = sig["output"] and replace(printer, elided=lambda: source[0]).type(sig["output"])
    generics = outer + own + Generics(tuple(lifetimes))

    explicit = angled(name for name in own.names if name[0] != "'")
    arguments = ", ".join(f"a{n}" for n in range(len(inputs)))
    expression = f"{path}{'::' + explicit if explicit else ''}({arguments})"
    if header["is_unsafe"]:
        expression = f"(unsafe {{ {expression} }})"
    parameters = "(" + ", ".join(f"a{n}: {type_}" for n, type_ in enumerate(inputs)) + ")"
    signature = parameters + (f" -> {output}" if output else "")
    body = expression + ".await" * header["is_async"]
    head = f"{qualifiers(header)}fn f{generics.declaration}{signature}{generics.where}"
    yield scoped(f"{head} {{ {body} }}")

    # Auto traits leak through futures and `impl Trait`, and callers rely on them.
    if header["is_async"] or (output or "").startswith("impl "):
        for trait in ("Send", "Sync", "Unpin"):
            body = f"fn is(_: impl {trait}) {{}} is({expression})"
            yield function(generics, parameters, body, is_guess=True)
            if generics.types:
                bounds = tuple(f"{name}: Send + Sync + {trait}" for name in generics.types)
                yield function(generics + Generics((), bounds), parameters, body, is_guess=True)


class Checks:
    """Generates the checks of one release."""

    def __init__(self, library: Library, name: Callable[[Key], str]) -> None:
        self.library = library
        self.name = name
        # Public items that could be checked only in part, each with the reason.
        self.incomplete: set[str] = set()

    def all(self) -> list[Check]:
        checks: set[Check] = set()
        for key, paths in self.library.public.items():
            names = ["::".join(path) for path in paths]
            checks.update(Check(f"use {name} as _;") for name in names)
            if definition := self.library.definitions.get(key):
                try:
                    checks.update(self._item(definition, names))
                except UnnameableError as error:
                    self.incomplete.add(f"{names[0]} mentions {error}")
        checks.update(self._impls())
        return sorted(checks)

    def _item(self, definition: Definition, names: list[str]) -> Iterator[Check]:
        printer, name = Printer(definition.crate, self.name), names[0]
        kind, item = tagged(definition.item["inner"])
        if kind == "function":
            for path in names:
                yield from call(printer, Generics(), path, item)
        elif kind == "constant":
            yield from (Check(f"const _: {printer.type(item['type'])} = {n};") for n in names)
        elif kind == "static":
            signature = f"() -> *const {printer.operand(item['type'])}"
            yield function(Generics(), signature, f"&raw const {name}")
        elif kind == "trait":
            yield from self._trait(printer, name, item)
        elif kind in ("struct", "enum", "type_alias"):
            yield from self._type(printer, names, definition.item)
        elif kind not in ("module", "macro"):
            raise SystemExit(f"{name}: unsupported kind of item: {kind}")

    def _type(self, printer: Printer, names: list[str], whole: Json) -> Iterator[Check]:
        kind, item = tagged(whole["inner"])
        declared = item["generics"]["params"]
        names_only = printer.generics(item["generics"]).names
        name, arguments = names[0], angled(names_only)
        type_ = name + arguments
        printer = replace(printer, self_type=type_)
        generics = printer.generics(item["generics"])

        same = [other + arguments for other in names]
        if kind == "type_alias":
            same.append(printer.operand(item["type"]))
        for other in same[1:] or same:
            yield function(generics, f"(x: *mut {type_}) -> *mut {other}", "x")

        defaults = {p["name"]: tagged(p["kind"])[1].get("default") for p in declared}
        if any(defaults.values()):
            required = [n for n in generics.names if not defaults[n]]
            full = [
                n if not (d := defaults[n]) else d if isinstance(d, str) else printer.type(d)
                for n in generics.names
            ]
            kept = Generics(
                tuple(
                    p for p, n in zip(generics.parameters, names_only, strict=True) if n in required
                ),
                tuple(p for p in generics.predicates if p.split(":")[0] in required),
            )
            signature = f"(x: *mut {name}{angled(required)}) -> *mut {name}{angled(full)}"
            yield function(kept, signature, "x")

        if kind == "struct":
            pattern, body = self._fields(printer, name, whole, item["kind"])
            if body or ".." not in pattern:
                yield function(generics, f"(x: &{type_})", f"let {pattern} = x; {body}".strip())
        elif kind == "enum":
            yield from self._enum(printer, generics, name, whole)

    def _fields(self, printer: Printer, name: str, owner: Json, shape: Json) -> tuple[str, str]:
        """Returns a pattern for a struct or variant, and statements that check the field types."""
        tag, content = tagged(shape)
        ids = content if tag == "tuple" else content["fields"] if content else []
        is_open = "non_exhaustive" in owner["attrs"]
        is_open |= isinstance(content, dict) and content["has_stripped_fields"]
        bindings: dict[str, str] = {}
        statements = []
        for id_ in ids:
            field = printer.crate.items.get(id_)
            if not field or is_hidden(field) or field["visibility"] not in ("public", "default"):
                is_open = True
                continue
            binding = bindings[field["name"]] = f"a{len(bindings)}"
            # Unlike a reference, a raw pointer is not subject to deref coercion.
            type_ = printer.operand(field["inner"]["struct_field"])
            statements.append(f"let _: *const {type_} = {binding};")
        if content is None and not is_open:
            return name, ""
        if tag == "tuple" and not is_open:
            return f"{name}({', '.join(bindings.values())})", " ".join(statements)
        parts = [f"{field}: {binding}" for field, binding in bindings.items()] + [".."] * is_open
        return f"{name} {{ {', '.join(parts)} }}", " ".join(statements)

    def _enum(
        self, printer: Printer, generics: Generics, name: str, whole: Json
    ) -> Iterator[Check]:
        item = whole["inner"]["enum"]
        variants = [printer.crate.items[id_] for id_ in item["variants"]]
        is_open = "non_exhaustive" in whole["attrs"] or any(map(is_hidden, variants))
        signature = f"(x: &{printer.self_type})"
        arms = []
        for variant in (variant for variant in variants if not is_hidden(variant)):
            path, shape = f"{name}::{variant['name']}", variant["inner"]["variant"]["kind"]
            pattern, body = self._fields(printer, path, variant, shape)
            arms.append(f"{pattern} => {{ {body} }}" if body else f"{pattern} => {{}}")
        if is_open:
            for arm in arms:
                yield function(generics, signature, f"match x {{ {arm} _ => {{}} }}")
            return
        yield function(generics, signature, f"match x {{ {' '.join(arms)} }}")
        if all(variant["inner"]["variant"]["kind"] == "plain" for variant in variants):
            value, terms = -1, []
            for variant in variants:
                explicit = variant["inner"]["variant"]["discriminant"]
                value = int(explicit["value"]) if explicit else value + 1
                terms.append(f"{name}::{variant['name']} as i128 == {value}")
            yield Check(f"const _: () = assert!({' && '.join(terms)});")

    def _trait(self, printer: Printer, name: str, item: Json) -> Iterator[Check]:
        trait = name + angled(printer.generics(item["generics"]).names)
        members = [printer.crate.items[id_] for id_ in item["items"]]

        # As a bound: supertraits, methods and constants.
        user = replace(printer, self_type="This", self_trait=trait)
        own = user.generics(item["generics"])
        generics = own + Generics(("This",), (f"This: ?Sized + {trait}",))
        is_sealed = False
        for bound in item["bounds"]:
            try:
                yield implements(generics, "This", user.bounds([bound]))
            except UnnameableError:
                is_sealed = True
        for member in members:
            if not is_hidden(member):
                yield from self._member(user, generics, f"<This as {trait}>", member)
        if item["is_dyn_compatible"]:
            yield function(own, f"(_: &dyn {trait})", "")

        # Implemented by a user: with the required items only, and with every item.
        required = [member for member in members if not self._has_default(member)]
        if is_sealed or any(map(is_hidden, required)):
            return
        # `Own<This>` has no trait, not even an auto trait, that the `where` clause does not grant.
        supertraits = replace(printer, self_type="Own<This>").bounds(item["bounds"])
        granted = ("This: ?Sized", f"Own<This>: {supertraits}")
        generics = own + Generics(("This",), granted if supertraits else granted[:1])
        head = f"{'unsafe ' * item['is_unsafe']}impl{generics.declaration} {trait} for Own<This>"
        for chosen in (required, [member for member in members if not is_hidden(member)]):
            body = " ".join(self._definition(printer, member) for member in chosen)
            yield scoped(f"struct Own<T: ?Sized>(T); {head}{generics.where} {{ {body} }}")

    @staticmethod
    def _has_default(member: Json) -> bool:
        kind, item = tagged(member["inner"])
        return bool(item["has_body"] if kind == "function" else item.get("value"))

    @staticmethod
    def _definition(printer: Printer, member: Json) -> str:
        kind, item = tagged(member["inner"])
        if kind == "assoc_const":
            return f"const {member['name']}: {printer.type(item['type'])} = panic!();"
        if kind != "function":
            raise SystemExit(f"{member['name']}: unsupported kind of trait item: {kind}")
        generics, sig = printer.generics(item["generics"]), item["sig"]
        inputs = [f"{n if n == 'self' else '_'}: {printer.type(t)}" for n, t in sig["inputs"]]
        output = f" -> {printer.type(sig['output'])}" if sig["output"] else ""
        head = f"{qualifiers(item['header'])}fn {member['name']}{generics.declaration}"
        return f"{head}({', '.join(inputs)}){output}{generics.where} {{ loop {{}} }}"

    def _member(self, printer: Printer, outer: Generics, owner: str, member: Json) -> list[Check]:
        kind, item = tagged(member["inner"])
        path = f"{owner}::{member['name']}"
        try:
            if kind == "function":
                return list(call(printer, outer, path, item))
            if kind == "assoc_type":
                own = printer.generics(item["generics"])
                bounds = printer.bounds(item["bounds"]) or "Sized"
                declared = angled([*own.parameters, f"T: {bounds}"])
                given = angled([*own.types, path + angled(own.names)])
                body = f"fn is{declared}() {{}} is::{given}()"
                return [function(outer + own, "()", body)]
            type_ = replace(printer, elided=lambda: "'static").type(item["type"])
            return [function(outer, f"() -> {type_}", path)]
        except UnnameableError as error:
            self.incomplete.add(f"{path} mentions {error}")
            return [function(outer, "()", f"let _ = {path};", is_guess=True)]

    def _impls(self) -> Iterator[Check]:
        # To keep the output short, a type's auto traits share a line, as do its standard traits.
        groups: dict[tuple[Generics, str, str], set[str]] = defaultdict(set)
        for definition in self.library.impls():
            impl, crate = definition.item["inner"]["impl"], definition.crate
            members = [crate.items[id_] for id_ in impl["items"]]
            if impl["trait"] and impl["trait"]["path"].split("::")[-1] in UNSTABLE_TRAITS:
                continue
            try:
                lifetimes: list[str] = []
                header = Printer(crate, self.name, elided=lifetime_namer("i", lifetimes))
                type_ = header.type(impl["for"])
                printer = Printer(crate, self.name, self_type=type_)
                generics = printer.generics(impl["generics"]) + self._own_bounds(printer, impl)
                trait = impl["trait"] and self._implemented(replace(header, self_type=type_), impl)
            except UnnameableError:
                continue  # An impl of a private trait, or for a private type.
            generics += Generics(tuple(lifetimes))
            if not trait:
                for member in filter(is_public, members):
                    yield from self._member(printer, generics, f"<{type_}>", member)
            elif impl["is_synthetic"] and generics.types:
                # Rustdoc only approximates the conditions under which these hold.
                yield implements(generics, type_, trait, is_guess=True)
            else:
                is_plain = re.fullmatch(r"(std::\w+::)?\w+", trait)
                group = "auto" if impl["is_synthetic"] else "std" if is_plain else trait
                groups[generics, type_, group].add(trait)
        for (generics, type_, _), traits in groups.items():
            yield implements(generics, type_, " + ".join(sorted(traits)))

    @staticmethod
    def _implemented(printer: Printer, impl: Json) -> str:
        """Returns the trait of an impl as a bound that also fixes its associated types."""
        lifetimes, constraints = [], []
        for member in (printer.crate.items[id_] for id_ in impl["items"]):
            if (item := member["inner"].get("assoc_type")) and not is_hidden(member):
                own = printer.generics(item["generics"])
                if own.types:
                    continue  # `for<...>` can only declare lifetimes.
                names = own.names
                lifetimes += names
                constraints.append(
                    f"{member['name']}{angled(names)} = {printer.type(item['type'])}"
                )
        binder = f"for{angled(sorted(set(lifetimes)))} " if lifetimes else ""
        return binder + printer.path(impl["trait"], constraints)

    @staticmethod
    def _own_bounds(printer: Printer, impl: Json) -> Generics:
        """Returns the bounds of the type's declaration, which rustdoc omits from auto traits."""
        if not impl["is_synthetic"]:
            return Generics()
        _, item = tagged(printer.crate.items[impl["for"]["resolved_path"]["id"]]["inner"])
        return Generics((), printer.generics(item["generics"]).predicates)
