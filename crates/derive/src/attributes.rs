//! Reads `#[metrics(…)]` attributes and doc comments, and validates names.

use proc_macro_crate::{FoundCrate, crate_name};
use proc_macro2::{Span, TokenStream};
use quote::{ToTokens as _, format_ident, quote};
use syn::ext::IdentExt as _;
use syn::parse::{Parse, ParseStream};
use syn::punctuated::Punctuated;
use syn::{Attribute, Error, Expr, ExprLit, Ident, Lit, LitStr, Meta, Result, Token, token};

/// One item of an attribute.
enum Item {
    /// `key = value`
    Setting(Ident, Box<Expr>),
    /// `method(arguments)`
    Call(Ident, Punctuated<Expr, Token![,]>),
    /// `flag`
    Flag(Ident),
}

impl Parse for Item {
    fn parse(input: ParseStream<'_>) -> Result<Self> {
        let key = Ident::parse_any(input)?;
        if input.parse::<Option<Token![=]>>()?.is_some() {
            return Ok(Item::Setting(key, input.parse()?));
        }
        if !input.peek(token::Paren) {
            return Ok(Item::Flag(key));
        }
        let arguments;
        syn::parenthesized!(arguments in input);
        Ok(Item::Call(key, Punctuated::parse_terminated(&arguments)?))
    }
}

/// The `#[metrics(…)]` attributes of a type, a field or a variant.
#[derive(Default)]
pub(crate) struct Attributes {
    settings: Vec<(Ident, Expr)>,
    /// Each method call, with its dot.
    pub(crate) calls: Vec<TokenStream>,
    pub(crate) is_skipped: bool,
    /// The value after `skip =`.
    pub(crate) initial_value: Option<Expr>,
}

impl Attributes {
    /// Reads attributes that may have only the settings `keys`.
    pub(crate) fn parse(attributes: &[Attribute], keys: &[&str]) -> Result<Attributes> {
        Self::parse_items(attributes, keys, false)
    }

    /// Like [`Attributes::parse`], but also accepts `skip` and method calls.
    pub(crate) fn parse_metric(attributes: &[Attribute], keys: &[&str]) -> Result<Attributes> {
        Self::parse_items(attributes, keys, true)
    }

    fn parse_items(attributes: &[Attribute], keys: &[&str], is_metric: bool) -> Result<Attributes> {
        let mut parsed = Attributes::default();
        let is_known = |key: &Ident| keys.iter().any(|known| key == known);
        for attribute in attributes.iter().filter(|it| it.path().is_ident("metrics")) {
            for item in
                attribute.parse_args_with(Punctuated::<Item, Token![,]>::parse_terminated)?
            {
                match item {
                    Item::Setting(key, _) if parsed.get(&key.to_string()).is_some() => {
                        return Err(Error::new(key.span(), format!("write `{key}` only once")));
                    }
                    Item::Setting(key, value) if is_known(&key) => {
                        parsed.settings.push((key, *value));
                    }
                    Item::Setting(key, value) if is_metric && key == "skip" => {
                        parsed.is_skipped = true;
                        parsed.initial_value = Some(*value);
                    }
                    Item::Call(key, _) | Item::Flag(key) if is_known(&key) => {
                        return Err(Error::new(key.span(), format!("write `{key} = …`")));
                    }
                    Item::Flag(key) if is_metric && key == "skip" => parsed.is_skipped = true,
                    // These two methods would change the declaration, but not the series.
                    Item::Call(key, arguments) if is_metric && key != "keys" && key != "label" => {
                        parsed.calls.push(quote!(.#key(#arguments)));
                    }
                    Item::Setting(key, _) | Item::Call(key, _) | Item::Flag(key) => {
                        let keys = keys.join("`, `");
                        let others =
                            if is_metric { ", `skip`, or a call such as `alert(…)`" } else { "" };
                        let message =
                            format!("unknown setting `{key}`; write one of `{keys}`{others}");
                        return Err(Error::new(key.span(), message));
                    }
                }
            }
        }
        Ok(parsed)
    }

    /// Reads only `crate = …`, whatever mistakes the other items have.
    pub(crate) fn parse_crate(attributes: &[Attribute]) -> Attributes {
        let mut parsed = Attributes::default();
        for attribute in attributes.iter().filter(|it| it.path().is_ident("metrics")) {
            let items = attribute.parse_args_with(Punctuated::<Item, Token![,]>::parse_terminated);
            for item in items.into_iter().flatten() {
                if let Item::Setting(key, value) = item
                    && key == "crate"
                {
                    parsed.settings.push((key, *value));
                }
            }
        }
        parsed
    }

    pub(crate) fn has_settings(&self) -> bool {
        !self.settings.is_empty() || !self.calls.is_empty()
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Expr> {
        let (_, value) = self.settings.iter().find(|(other, _)| other == key)?;
        // A `macro_rules!` macro wraps the values that it passes on.
        Some(if let Expr::Group(group) = value { &group.expr } else { value })
    }

    pub(crate) fn string(&self, key: &str) -> Result<Option<&LitStr>> {
        match self.get(key) {
            Some(Expr::Lit(ExprLit { lit: Lit::Str(text), .. })) => Ok(Some(text)),
            Some(other) => Err(Error::new_spanned(other, format!("write `{key} = \"…\"`"))),
            None => Ok(None),
        }
    }

    /// Returns the stated `name`, or else `default`, with the position of whichever it is.
    pub(crate) fn name_or(&self, default: String, span: Span) -> Result<LitStr> {
        Ok(self.string("name")?.cloned().unwrap_or_else(|| LitStr::new(&default, span)))
    }

    /// Returns the path of the crate `tachometer`, under the name that the package gives it.
    pub(crate) fn library(&self) -> TokenStream {
        if let Some(path) = self.get("crate") {
            return path.to_token_stream();
        }
        let name = match crate_name("tachometer") {
            Ok(FoundCrate::Name(name)) => format_ident!("{name}"),
            // This is one of tachometer's own examples, or a build without Cargo.
            Ok(FoundCrate::Itself) | Err(_) => format_ident!("tachometer"),
        };
        quote!(::#name)
    }

    /// Returns an item that says to write `crate = …` if [`Attributes::library`] does not resolve.
    ///
    /// The manifest alone cannot show that, because `extern crate` can provide the name. The item
    /// therefore has an attribute of the library that removes it, and stays only without that.
    pub(crate) fn library_hint(&self) -> TokenStream {
        if self.get("crate").is_some() || crate_name("tachometer").is_ok() {
            return TokenStream::new();
        }
        let message = "this package does not depend on `tachometer`; if another crate re-exports \
                       it, write `#[metrics(crate = that_crate::tachometer)]`";
        quote! {
            #[::tachometer::__discard]
            const _: () = ::core::compile_error!(#message);
        }
    }
}

/// Returns an expression for the text of a doc comment.
pub(crate) fn doc_comment(attributes: &[Attribute]) -> TokenStream {
    let lines = attributes.iter().filter_map(|attribute| match &attribute.meta {
        Meta::NameValue(pair) if pair.path.is_ident("doc") => Some(&pair.value),
        _ => None,
    });
    quote!(::core::concat!(#(#lines, " "),*))
}

/// Checks a name, or its first part. `what` is "metric name", "prefix" or "label name".
///
/// Prometheus also allows `:` in a metric's name, but reserves it for recording rules.
pub(crate) fn check_name(name: &LitStr, what: &str, may_start_with_digit: bool) -> Result<()> {
    let text = name.value();
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let advice = if !text.chars().all(is_allowed) {
        let example = text.replace(|letter| !is_allowed(letter), "_");
        format!("write only ASCII letters, digits and `_`, as in \"{example}\"")
    } else if text.is_empty()
        || text.starts_with("__")
        || !may_start_with_digit && text.starts_with(|letter: char| letter.is_ascii_digit())
    {
        "start it with a letter".to_owned()
    } else {
        return Ok(());
    };
    Err(Error::new(name.span(), format!("{text:?} is not a valid {what}; {advice}")))
}

/// Returns the position of `span` for generated code, to which the application's lints do not apply.
pub(crate) fn generated_at(span: Span) -> Span {
    Span::call_site().located_at(span)
}
