//! Expands `#[derive(Metrics)]`.

use crate::attributes::{Attributes, check_name, doc_comment, generated_at};
use proc_macro2::TokenStream;
use quote::{ToTokens as _, quote, quote_spanned};
use syn::ext::IdentExt as _;
use syn::{Data, DataStruct, DeriveInput, Error, Expr, ExprLit, Field, Fields, Ident, Lit, Result};

const STRUCT_KEYS: &[&str] = &["prefix", "suffixes", "title", "crate"];
const FIELD_KEYS: &[&str] =
    &["name", "help", "unit", "buckets", "labels", "precision", "limit", "expire_after"];

pub(crate) fn expand(input: &DeriveInput) -> Result<TokenStream> {
    let name = &input.ident;
    let Data::Struct(DataStruct { fields: Fields::Named(fields), .. }) = &input.data else {
        return Err(Error::new(name.span(), "derive `Metrics` for a struct with named fields"));
    };
    if !input.generics.params.is_empty() {
        let message = "a struct of metrics cannot be generic; write its fields' types in full";
        return Err(Error::new_spanned(&input.generics, message));
    }
    let attributes = Attributes::parse(&input.attrs, STRUCT_KEYS)?;
    let (library, prefix) = (attributes.library(), prefix(&attributes)?);
    let private = quote!(#library::__derive);

    let (mut descriptions, mut checks) = (Vec::new(), Vec::new());
    let (mut initializers, mut removals) = (Vec::new(), Vec::new());
    for field in &fields.named {
        let (identifier, ty) = (field.ident.as_ref().expect("the fields are named"), &field.ty);
        let attributes = Attributes::parse_metric(&field.attrs, FIELD_KEYS)?;
        if attributes.is_skipped {
            if attributes.has_settings() {
                let message = "a skipped field takes no settings; remove them, or remove `skip`";
                return Err(Error::new(identifier.span(), message));
            }
            initializers.push(quote!(#identifier: <#ty as ::core::default::Default>::default()));
            continue;
        }
        let stated = attributes.name_or(identifier.unraw().to_string(), identifier.span())?;
        check_name(&stated, "metric name", !prefix.is_empty())?;
        checks.push(check(identifier, descriptions.len()));
        descriptions.push(describe(field, identifier, &attributes, &private)?);
        let as_field = quote!(<#ty as #private::MetricField>);
        initializers.push(quote!(#identifier: #as_field::from_handles(__handles)));
        removals.push(quote!(#as_field::unregister_all(&__metrics.#identifier);));
    }

    let (struct_name, help) = (name.unraw().to_string(), doc_comment(&input.attrs));
    let title = attributes.get("title").map_or(quote!(""), Expr::to_token_stream);
    let suffixes = match attributes.get("suffixes") {
        None => true,
        Some(Expr::Lit(ExprLit { lit: Lit::Bool(flag), .. })) => flag.value,
        Some(other) => return Err(Error::new_spanned(other, "write `suffixes = false`")),
    };
    Ok(quote! {
        const _: () = {
            const __STRUCT: &#private::Struct = &#private::Struct {
                name: #struct_name,
                help: #help,
                prefix: #prefix,
                title: #title,
                suffixes: #suffixes,
                fields: &[#(#descriptions),*],
            };
            const __EXPORTS: &[#private::Export] =
                &#private::exports::<{ #private::count(__STRUCT) }>(__STRUCT);
            use #private::check as __check;
            #(#checks)*

            #[automatically_derived]
            impl #library::Metrics for #name {
                const STRUCT: &'static #private::Struct = __STRUCT;
            }

            #[automatically_derived]
            impl #private::MetricField for #name {
                const SHAPE: #private::Shape = #private::Shape::Nested(__STRUCT);
                fn from_handles(__handles: &mut #private::Handles) -> Self {
                    Self { #(#initializers),* }
                }
                fn unregister_all(__metrics: &Self) {
                    #(#removals)*
                }
            }

            #[automatically_derived]
            impl #library::Unregister for #name {
                fn unregister(&self) {
                    <Self as #private::MetricField>::unregister_all(self);
                }
            }
        };
    })
}

/// Returns the prefix with its underscore, or an empty string.
fn prefix(attributes: &Attributes) -> Result<String> {
    let Some(prefix) = attributes.string("prefix")? else { return Ok(String::new()) };
    check_name(prefix, "prefix", false)?;
    let prefix = prefix.value();
    Ok(if prefix.ends_with('_') { prefix } else { prefix + "_" })
}

/// Returns the engine's `Field` for a field.
fn describe(
    field: &Field,
    identifier: &Ident,
    attributes: &Attributes,
    private: &TokenStream,
) -> Result<TokenStream> {
    let (ty, identifier) = (&field.ty, identifier.unraw().to_string());
    let help = attributes.get("help").map_or(doc_comment(&field.attrs), Expr::to_token_stream);
    let name = option(attributes.string("name")?.map(|name| name.to_token_stream()));
    let [unit, precision, limit, expire_after] = ["unit", "precision", "limit", "expire_after"]
        .map(|key| option(attributes.get(key).map(Expr::to_token_stream)));
    let buckets = option(attributes.get("buckets").map(|list| slice(list, quote!(f64))));
    let labels = option(attributes.get("labels").map(|list| slice(list, quote!(&str))));
    let calls = &attributes.calls;
    let panel = option((!calls.is_empty()).then(|| quote!(|__series| __series #(#calls)*)));
    Ok(quote! {
        #private::Field {
            identifier: #identifier,
            shape: <#ty as #private::MetricField>::SHAPE,
            help: #help,
            name: #name,
            unit: #unit,
            labels: #labels,
            buckets: #buckets,
            precision: #precision,
            limit: #limit,
            expire_after: #expire_after,
            panel: #panel,
        }
    })
}

fn option(value: Option<TokenStream>) -> TokenStream {
    match value {
        Some(value) => quote!(::core::option::Option::Some(#value)),
        None => quote!(::core::option::Option::None),
    }
}

/// Returns a `'static` slice of the elements of `list`, which is an array or a slice.
fn slice(list: &Expr, element: TokenStream) -> TokenStream {
    let list = if let Expr::Reference(reference) = list { &reference.expr } else { list };
    quote!({
        const __LIST: &[#element] = &#list;
        __LIST
    })
}

/// Returns a constant that fails to compile, at the field, if the engine finds a mistake in it.
fn check(identifier: &Ident, index: usize) -> TokenStream {
    quote_spanned! {generated_at(identifier.span())=>
        const _: () = __check(__STRUCT, #index, __EXPORTS);
    }
}
