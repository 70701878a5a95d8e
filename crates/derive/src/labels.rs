//! Expands `#[derive(Labels)]`.

use crate::attributes::{Attributes, check_name, generated_at};
use heck::{ToKebabCase as _, ToLowerCamelCase as _, ToShoutySnakeCase as _, ToSnakeCase as _};
use proc_macro2::{Group, Ident, TokenStream, TokenTree};
use quote::{ToTokens as _, quote, quote_spanned};
use syn::ext::IdentExt as _;
use syn::spanned::Spanned as _;
use syn::{
    Data, DataEnum, DataStruct, DeriveInput, Error, Fields, FieldsNamed, GenericParam, LitStr,
    Result,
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
    match &input.data {
        Data::Struct(DataStruct { fields: Fields::Named(fields), .. }) => label_set(input, fields),
        Data::Enum(data) if data.variants.iter().all(|variant| variant.fields.is_empty()) => {
            label_enum(input, data)
        }
        _ => displayed_value(input),
    }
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
fn label_name(input: &DeriveInput, attributes: &Attributes) -> Result<LitStr> {
    let default = input.ident.unraw().to_string().to_snake_case();
    let name = attributes.name_or(default, input.ident.span())?;
    check_name(&name, "label name", false)?;
    Ok(name)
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

/// Implements `Labels` for a struct with named fields.
fn label_set(input: &DeriveInput, fields: &FieldsNamed) -> Result<TokenStream> {
    let library = Attributes::parse(&input.attrs, &["crate"])?.library();
    let private = quote!(#library::__derive);
    if fields.named.is_empty() {
        return Err(Error::new(input.ident.span(), "write a field for each label"));
    }
    let (mut names, mut keys, mut texts) = (Vec::new(), Vec::new(), Vec::new());
    let mut types = Vec::new();
    for field in &fields.named {
        let identifier = field.ident.as_ref().expect("the fields are named");
        let attributes = Attributes::parse(&field.attrs, &["name"])?;
        let name = attributes.name_or(identifier.unraw().to_string(), identifier.span())?;
        check_name(&name, "label name", false)?;
        push_distinct(&mut names, name)?;
        let probe = quote!(#private::Probe(&__labels.#identifier));
        let span = generated_at(field.ty.span());
        let ty = with_static(input, field.ty.to_token_stream());
        keys.push(quote_spanned!(span=> #probe.label_key::<#ty>()));
        texts.push(quote_spanned!(span=> #probe.label_text()));
        types.push(ty);
    }

    let (labels, values) = (type_with(input, quote!('static)), type_with(input, quote!('__a)));
    let implement = |labels: TokenStream, values: TokenStream| {
        quote! {
            #[automatically_derived]
            impl #library::Labels for #labels {
                type Values<'__a> = #values;
                const NAMES: &'static [&'static str] = &[#(#names),*];
                const ENCODINGS: &'static [#private::Encoding] =
                    &[#(<#private::Probe<&#types>>::ENCODING),*];
                #[inline(always)]
                fn key<'__k>(
                    __labels: &'__k Self::Values<'_>,
                ) -> impl ::core::convert::AsRef<[#private::Packed<'__k>]> {
                    [#(#keys),*]
                }
                fn texts(__labels: &Self::Values<'_>) -> ::std::vec::Vec<::std::string::String> {
                    ::std::vec![#(#texts),*]
                }
            }
        }
    };
    // A lookup that took either form would lose coercions and clear errors, so the family chooses.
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
fn label_enum(input: &DeriveInput, data: &DataEnum) -> Result<TokenStream> {
    let attributes = Attributes::parse(&input.attrs, &["name", "rename_all", "crate"])?;
    let (library, label) = (attributes.library(), label_name(input, &attributes)?);
    let rename = renaming(attributes.string("rename_all")?)?;
    if data.variants.is_empty() {
        return Err(Error::new(input.ident.span(), "write a variant for each value of the label"));
    }
    let mut texts = Vec::new();
    for variant in &data.variants {
        let default = rename(&variant.ident.unraw().to_string());
        let attributes = Attributes::parse(&variant.attrs, &["name"])?;
        push_distinct(&mut texts, attributes.name_or(default, variant.ident.span())?)?;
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
        Some("PascalCase") => str::to_owned,
        Some(_) => {
            let message = "write \"snake_case\", \"kebab-case\", \"SCREAMING_SNAKE_CASE\", \
                           \"lowercase\", \"UPPERCASE\", \"camelCase\" or \"PascalCase\"";
            return Err(Error::new_spanned(case, message));
        }
    })
}

/// Makes one label of a type that implements `Hash` and `Display`.
fn displayed_value(input: &DeriveInput) -> Result<TokenStream> {
    let attributes = Attributes::parse(&input.attrs, &["name", "crate"])?;
    let (library, label) = (attributes.library(), label_name(input, &attributes)?);
    let private = quote!(#library::__derive);
    let (name, borrowed) = (&input.ident, type_with(input, quote!('__a)));
    let (generics, arguments, _) = input.generics.split_for_impl();
    let canonical = type_with(input, quote!('static));
    let this = quote_spanned!(generated_at(name.span())=> self);
    Ok(quote! {
        #[automatically_derived]
        impl #generics #private::Value for #name #arguments {
            type Borrowed<'__a> = #borrowed;
            type Canonical = #canonical;
            const NAMES: &'static [&'static str] = &[#label];
            const ENCODING: #private::Encoding = #private::Encoding::digest::<#canonical>();
            #[inline]
            fn label_key(&self) -> #private::Packed<'_> {
                #private::digest::<#canonical>(#this)
            }
            fn label_text(&self) -> ::std::string::String {
                #private::text_of(#this)
            }
        }
    })
}
