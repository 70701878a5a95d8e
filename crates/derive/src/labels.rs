//! Expands `#[derive(Labels)]`.
//!
//! A type with a bad attribute still gets its implementation, with a placeholder for whatever is
//! unknown. The mistake is then the only error, rather than the first of one for each use.

use crate::attributes::{Attributes, check_name, generated_at};
use heck::{ToKebabCase as _, ToLowerCamelCase as _, ToShoutySnakeCase as _, ToSnakeCase as _};
use proc_macro2::{Group, Ident, TokenStream, TokenTree};
use quote::{ToTokens as _, quote, quote_spanned};
use syn::ext::IdentExt as _;
use syn::punctuated::Punctuated;
use syn::spanned::Spanned as _;
use syn::{
    Attribute, Data, DataEnum, DataStruct, DeriveInput, Error, Expr, ExprLit, Field, Fields,
    FieldsNamed, GenericParam, Lit, LitStr, Meta, Result, Token, parse_quote,
};

pub(crate) fn expand(input: &DeriveInput) -> Result<TokenStream> {
    let mut parameters = input.generics.params.iter();
    if !matches!(
        (parameters.next(), parameters.next()),
        (None | Some(GenericParam::Lifetime(_)), None)
    ) {
        let message = "labels can have one lifetime, and no other parameters";
        return Err(Error::new_spanned(&input.generics, message));
    }
    let mut mistakes = Mistakes::default();
    let implementation = match &input.data {
        Data::Struct(DataStruct { fields: Fields::Named(fields), .. }) => {
            label_set(input, fields, &mut mistakes)?
        }
        Data::Enum(data) if data.variants.iter().all(|variant| variant.fields.is_empty()) => {
            label_enum(input, data, &mut mistakes)?
        }
        _ => displayed_value(input, &mut mistakes),
    };
    let errors = mistakes.0;
    Ok(quote!(#errors #implementation))
}

/// The errors that the expansion has continued after.
#[derive(Default)]
struct Mistakes(TokenStream);

impl Mistakes {
    /// Returns the value of `result`, or notes its error.
    fn check<T>(&mut self, result: Result<T>) -> Option<T> {
        result.map_err(|error| self.0.extend(error.into_compile_error())).ok()
    }

    /// Reads the attributes of a type. After a mistake, only `crate` is kept.
    fn type_attributes(&mut self, input: &DeriveInput, keys: &[&str]) -> Attributes {
        self.check(Attributes::parse(&input.attrs, keys)).unwrap_or_else(|| {
            let library = items(&input.attrs).into_iter().find(|it| it.path().is_ident("crate"));
            Attributes::parse(&[parse_quote!(#[metrics(#library)])], &["crate"]).unwrap_or_default()
        })
    }
}

/// Returns the items of the `#[metrics(…)]` attributes that are well formed.
fn items(attributes: &[Attribute]) -> Vec<Meta> {
    let ours = attributes.iter().filter(|attribute| attribute.path().is_ident("metrics"));
    let parser = Punctuated::<Meta, Token![,]>::parse_terminated;
    ours.flat_map(|attribute| attribute.parse_args_with(parser).unwrap_or_default()).collect()
}

/// Returns the type of `input`, with `lifetime` if it takes one.
fn type_with(input: &DeriveInput, lifetime: TokenStream) -> TokenStream {
    let name = &input.ident;
    if input.generics.params.is_empty() { quote!(#name) } else { quote!(#name<#lifetime>) }
}

/// Returns `tokens`, with `'static` in place of the lifetime of `input`.
fn with_static(input: &DeriveInput, tokens: TokenStream) -> TokenStream {
    let Some(parameter) = input.generics.lifetimes().next() else { return tokens };
    let mut follows_apostrophe = false;
    let mut replaced = TokenStream::new();
    for token in tokens {
        let is_apostrophe = matches!(&token, TokenTree::Punct(punct) if punct.as_char() == '\'');
        replaced.extend([match token {
            TokenTree::Ident(name) if follows_apostrophe && name == parameter.lifetime.ident => {
                Ident::new("static", name.span()).into()
            }
            TokenTree::Group(group) => {
                let mut inner = Group::new(group.delimiter(), with_static(input, group.stream()));
                inner.set_span(group.span());
                inner.into()
            }
            other => other,
        }]);
        follows_apostrophe = is_apostrophe;
    }
    replaced
}

/// Returns the name of the label of a type that is one label.
fn label_name(input: &DeriveInput, attributes: &Attributes, mistakes: &mut Mistakes) -> String {
    let default = input.ident.unraw().to_string().to_snake_case();
    let name = attributes.name_or(default, input.ident.span()).and_then(|name| {
        check_name(&name, "label name", false)?;
        Ok(name.value())
    });
    mistakes.check(name).unwrap_or_else(|| "unknown".to_owned())
}

/// Adds `text` to `texts`, unless that would repeat it.
fn push_distinct(texts: &mut Vec<LitStr>, text: LitStr) -> Result<()> {
    if texts.iter().any(|other| other.value() == text.value()) {
        let advice = "write another with `#[metrics(name = \"…\")]`";
        return Err(Error::new(text.span(), format!("{:?} occurs twice; {advice}", text.value())));
    }
    texts.push(text);
    Ok(())
}

/// The expressions for one field of a struct of labels.
struct Part {
    /// Whether the expressions are lists, with an item for each label of the field.
    is_flattened: bool,
    name: TokenStream,
    encoding: TokenStream,
    key: TokenStream,
    text: TokenStream,
}

impl Part {
    /// Returns a field that is one label, whose `value` has the type `ty`.
    fn label(
        name: TokenStream,
        ty: TokenStream,
        value: TokenStream,
        library: &TokenStream,
    ) -> Part {
        let (span, probe) = (generated_at(ty.span()), quote!(#library::__derive::Probe));
        let value = quote!(#probe(#value));
        Part {
            is_flattened: false,
            name,
            encoding: quote!(<#probe<&#ty>>::ENCODING),
            key: quote_spanned!(span=> #value.label_key::<#ty>()),
            text: quote_spanned!(span=> #value.label_text()),
        }
    }

    /// Returns a field that is another struct of labels.
    fn flattened(ty: TokenStream, value: TokenStream, library: &TokenStream) -> Part {
        // With the wrong type, each expression fails alike, which the compiler reports once.
        let labels = quote!(<<#ty as #library::__derive::LabelStruct>::Labels as #library::Labels>);
        Part {
            is_flattened: true,
            name: quote!(#labels::NAMES),
            encoding: quote!(#labels::ENCODINGS),
            key: quote!(::core::convert::AsRef::as_ref(&#labels::key(#value))),
            text: quote!(#labels::texts(#value)),
        }
    }
}

/// Returns whether `field` has the attribute `flatten`.
fn is_flattened(field: &Field) -> Result<bool> {
    let items = items(&field.attrs);
    match items.iter().find(|item| item.path().is_ident("flatten")) {
        None => Ok(false),
        Some(Meta::Path(_)) if items.len() == 1 => Ok(true),
        Some(item) => {
            let message = "write `#[metrics(flatten)]` alone; the other struct names its labels";
            Err(Error::new(item.path().span(), message))
        }
    }
}

/// Reads a field of a struct of labels. `names` has the names of the earlier fields' labels.
fn read_field(
    input: &DeriveInput,
    field: &Field,
    names: &mut Vec<LitStr>,
    library: &TokenStream,
) -> Result<Part> {
    let identifier = field.ident.as_ref().expect("the fields are named");
    let ty = with_static(input, field.ty.to_token_stream());
    let value = quote!(&__labels.#identifier);
    if is_flattened(field)? {
        return Ok(Part::flattened(ty, value, library));
    }
    let attributes = Attributes::parse(&field.attrs, &["name", "flatten"])?;
    let name = attributes.name_or(identifier.unraw().to_string(), identifier.span())?;
    check_name(&name, "label name", false)?;
    push_distinct(names, name.clone())?;
    Ok(Part::label(name.to_token_stream(), ty, value, library))
}

/// Returns an array with the expression that `select` returns for each label of `parts`.
fn array(parts: &[Part], select: fn(&Part) -> &TokenStream, library: &TokenStream) -> TokenStream {
    if !parts.iter().any(|part| part.is_flattened) {
        let items = parts.iter().map(select);
        return quote!([#(#items),*]);
    }
    let (mut lengths, mut slices) = (Vec::new(), Vec::new());
    for part in parts {
        let (names, item) = (&part.name, select(part));
        lengths.push(if part.is_flattened { quote!(#names.len()) } else { quote!(1) });
        slices.push(if part.is_flattened { quote!(#item) } else { quote!(&[#item]) });
    }
    quote!(#library::__derive::join::<_, { #(#lengths)+* }>(&[#(#slices),*]))
}

/// Returns the value of the setting `start_at_zero`.
fn starts_at_zero(attributes: &Attributes) -> Result<bool> {
    match attributes.get("start_at_zero") {
        None => Ok(true),
        Some(Expr::Lit(ExprLit { lit: Lit::Bool(flag), .. })) => Ok(flag.value),
        Some(other) => Err(Error::new_spanned(other, "write `start_at_zero = false`")),
    }
}

/// Implements `Labels` for a struct with named fields.
fn label_set(
    input: &DeriveInput,
    fields: &FieldsNamed,
    mistakes: &mut Mistakes,
) -> Result<TokenStream> {
    if fields.named.is_empty() {
        return Err(Error::new(input.ident.span(), "write a field for each label"));
    }
    let attributes = mistakes.type_attributes(input, &["start_at_zero", "crate"]);
    let starts_at_zero = mistakes.check(starts_at_zero(&attributes)).unwrap_or(true);
    let library = attributes.library();
    let private = quote!(#library::__derive);
    let (mut parts, mut names) = (Vec::new(), Vec::new());
    for (index, field) in fields.named.iter().enumerate() {
        let part = mistakes.check(read_field(input, field, &mut names, &library));
        parts.push(part.unwrap_or_else(|| {
            let name = format!("unknown_{index}");
            Part::label(quote!(#name), quote!(bool), quote!(&false), &library)
        }));
    }

    let names = array(&parts, |part| &part.name, &library);
    let encodings = array(&parts, |part| &part.encoding, &library);
    let keys = array(&parts, |part| &part.key, &library);
    let texts = Vec::from_iter(parts.iter().map(|Part { is_flattened, text, .. }| {
        if *is_flattened { quote!(__texts.extend(#text)) } else { quote!(__texts.push(#text)) }
    }));
    let implement = |labels: TokenStream, values: TokenStream| {
        quote! {
            #[automatically_derived]
            impl #library::Labels for #labels {
                type Values<'__a> = #values;
                const NAMES: &'static [&'static str] = &#names;
                const ENCODINGS: &'static [#private::Encoding] = &#encodings;
                const STARTS_AT_ZERO: bool = #starts_at_zero;
                #[inline(always)]
                fn key<'__k>(
                    __labels: &'__k Self::Values<'_>,
                ) -> impl ::core::convert::AsRef<[#private::Packed<'__k>]> {
                    #keys
                }
                fn texts(__labels: &Self::Values<'_>) -> ::std::vec::Vec<::std::string::String> {
                    let mut __texts = ::std::vec::Vec::new();
                    #(#texts;)*
                    __texts
                }
            }

            #[automatically_derived]
            impl #private::LabelStruct for #labels {
                type Labels = Self;
            }
        }
    };
    // A lookup that took either form would lose coercions and clear errors, so the family chooses.
    let (labels, values) = (type_with(input, quote!('static)), type_with(input, quote!('__a)));
    let by_reference = implement(quote!(&'static #labels), quote!(&'__a #values));
    let by_value = implement(labels, values);
    Ok(quote! {
        const _: () = {
            use #private::{Fallback as _, FallbackEncoding as _, OptionFallback as _};
            #by_value
            #by_reference
        };
    })
}

/// Implements `LabelEnum` for an enum without fields.
fn label_enum(
    input: &DeriveInput,
    data: &DataEnum,
    mistakes: &mut Mistakes,
) -> Result<TokenStream> {
    if data.variants.is_empty() {
        return Err(Error::new(input.ident.span(), "write a variant for each value of the label"));
    }
    let attributes = mistakes.type_attributes(input, &["name", "rename_all", "crate"]);
    let (library, label) = (attributes.library(), label_name(input, &attributes, mistakes));
    let rename = attributes.string("rename_all").and_then(renaming);
    let rename = mistakes.check(rename).unwrap_or(str::to_owned);
    let mut texts = Vec::new();
    for variant in &data.variants {
        let default = rename(&variant.ident.unraw().to_string());
        let text = Attributes::parse(&variant.attrs, &["name"])
            .and_then(|attributes| attributes.name_or(default, variant.ident.span()));
        mistakes.check(text.and_then(|text| push_distinct(&mut texts, text)));
    }

    let name = &input.ident;
    let variants = Vec::from_iter(data.variants.iter().map(|variant| &variant.ident));
    let indices = 0..variants.len();
    Ok(quote! {
        #[automatically_derived]
        impl #library::LabelEnum for #name {
            const NAME: &'static str = #label;
            const VALUES: &'static [&'static str] = &[#(#texts),*];
            const ALL: &'static [Self] = &[#(Self::#variants {}),*];
            #[inline(always)]
            fn index(self) -> usize {
                match self {
                    #(Self::#variants {} => #indices,)*
                }
            }
        }
    })
}

/// Returns the function that turns the name of a variant into its text.
fn renaming(case: Option<&LitStr>) -> Result<fn(&str) -> String> {
    Ok(match case.map(LitStr::value).as_deref() {
        None | Some("snake_case") => str::to_snake_case,
        Some("kebab-case") => str::to_kebab_case,
        Some("SCREAMING_SNAKE_CASE") => str::to_shouty_snake_case,
        Some("lowercase") => str::to_lowercase,
        Some("UPPERCASE") => str::to_uppercase,
        Some("camelCase") => str::to_lower_camel_case,
        Some("verbatim" | "PascalCase") => str::to_owned,
        Some(_) => {
            let message = "write \"verbatim\", \"snake_case\", \"kebab-case\", \
                           \"SCREAMING_SNAKE_CASE\", \"lowercase\", \"UPPERCASE\", \
                           \"camelCase\" or \"PascalCase\"";
            return Err(Error::new_spanned(case, message));
        }
    })
}

/// Refuses attributes on `fields`, which are only parts of one label.
fn check_inner_fields(fields: &Fields) -> Result<()> {
    let mut attributes = fields.iter().flat_map(|field| &field.attrs);
    let Some(attribute) = attributes.find(|it| it.path().is_ident("metrics")) else {
        return Ok(());
    };
    let message = "this type is one label, so its fields take no settings; remove the attribute";
    Err(Error::new(attribute.path().span(), message))
}

/// Makes one label of a type that implements `Hash` and `Display`. A variant with a `name` is
/// exported as that text instead.
fn displayed_value(input: &DeriveInput, mistakes: &mut Mistakes) -> TokenStream {
    let attributes = mistakes.type_attributes(input, &["name", "crate"]);
    let (library, label) = (attributes.library(), label_name(input, &attributes, mistakes));
    let (mut named, mut texts) = (Vec::new(), Vec::new());
    match &input.data {
        Data::Struct(data) => _ = mistakes.check(check_inner_fields(&data.fields)),
        Data::Enum(data) => {
            for variant in &data.variants {
                mistakes.check(check_inner_fields(&variant.fields));
                let text = Attributes::parse(&variant.attrs, &["name"])
                    .and_then(|attributes| Ok(attributes.string("name")?.map(LitStr::value)));
                if let Some(text) = mistakes.check(text).unwrap_or(Some(String::new())) {
                    named.push(&variant.ident);
                    texts.push(text);
                }
            }
        }
        Data::Union(_) => {}
    }

    let private = quote!(#library::__derive);
    let (name, borrowed) = (&input.ident, type_with(input, quote!('__a)));
    let (generics, arguments, _) = input.generics.split_for_impl();
    let canonical = type_with(input, quote!('static));
    let this = quote_spanned!(generated_at(name.span())=> self);
    let is_displayed =
        !matches!(&input.data, Data::Enum(data) if data.variants.len() == named.len());
    let other_key = is_displayed.then(|| quote!(_ => #private::digest::<#canonical>(#this)));
    let other_text = is_displayed.then(|| quote!(_ => #private::text_of(#this)));
    quote! {
        #[automatically_derived]
        impl #generics #private::Value for #name #arguments {
            type Borrowed<'__a> = #borrowed;
            type Canonical = #canonical;
            const NAMES: &'static [&'static str] = &[#label];
            const ENCODING: #private::Encoding = #private::Encoding::digest::<#canonical>();
            #[inline]
            fn label_key(&self) -> #private::Packed<'_> {
                match self {
                    #(Self::#named { .. } => #private::Value::label_key(&#texts),)*
                    #other_key
                }
            }
            fn label_text(&self) -> ::std::string::String {
                match self {
                    #(Self::#named { .. } => #private::Value::label_text(&#texts),)*
                    #other_text
                }
            }
        }
    }
}
