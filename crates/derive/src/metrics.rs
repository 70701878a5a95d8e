//! Expands `#[derive(Metrics)]`.

use crate::attributes::{Attributes, check_name, doc_comment, generated_at};
use proc_macro2::TokenStream;
use quote::{ToTokens as _, quote, quote_spanned};
use syn::ext::IdentExt as _;
use syn::spanned::Spanned as _;
use syn::{
    Data, DataStruct, DeriveInput, Error, Expr, ExprLit, Field, Fields, Ident, Lit, LitStr, Result,
};

const STRUCT_KEYS: &[&str] = &["prefix", "suffixes", "title", "crate"];
const FIELD_KEYS: &[&str] = &[
    "name",
    "help",
    "unit",
    "buckets",
    "labels",
    "precision",
    "limit",
    "expire_after",
    "quantiles",
    "window",
];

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
    let library = attributes.library();
    let private = quote!(__private);
    let prefix = attributes.get("prefix");
    if let Some(prefix) = prefix.and_then(as_literal) {
        check_name(prefix, "prefix", false)?;
    }

    let (mut descriptions, mut checks) = (Vec::new(), Vec::new());
    if let Some(prefix) = prefix {
        checks.push(quote_spanned! {generated_at(prefix.span())=>
            const _: () = __private::check_prefix(__STRUCT);
        });
    }
    let (mut initializers, mut removals) = (Vec::new(), Vec::new());
    for field in &fields.named {
        let (identifier, ty) = (field.ident.as_ref().expect("the fields are named"), &field.ty);
        let attributes = Attributes::parse_metric(&field.attrs, FIELD_KEYS)?;
        if attributes.is_skipped {
            if attributes.has_settings() {
                let message = "a skipped field takes no settings; remove them, or remove `skip`";
                return Err(Error::new(identifier.span(), message));
            }
            initializers.push(match &attributes.initial_value {
                Some(value) => quote!(#identifier: #value),
                None => quote!(#identifier: <#ty as #private::PlainField>::initial_value()),
            });
            continue;
        }
        // The engine checks a name that is a constant.
        let own_name = LitStr::new(&identifier.unraw().to_string(), identifier.span());
        if let Some(name) = attributes.get("name").map_or(Some(&own_name), as_literal) {
            check_name(name, "metric name", prefix.is_some())?;
        }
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
    let prefix = prefix.map_or(quote!(""), Expr::to_token_stream);
    let import = import_trait(name, &library);
    Ok(quote! {
        #import
        const _: () = {
            use #library::{__derive as __private, Metrics as __Metrics, Unregister as __Unregister};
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
            impl __Metrics for #name {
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
            impl __Unregister for #name {
                fn unregister(&self) {
                    <Self as #private::MetricField>::unregister_all(self);
                }
            }
        };
    })
}

/// Returns implementations for a type that has a mistake, so that its uses cause no further errors.
pub(crate) fn stand_in(input: &DeriveInput) -> TokenStream {
    let (name, library) = (&input.ident, Attributes::parse_crate(&input.attrs).library());
    let (parameters, arguments, bounds) = input.generics.split_for_impl();
    let import = import_trait(name, &library);
    quote! {
        #import
        const _: () = {
            use #library::{__derive as __private, Metrics as __Metrics, Unregister as __Unregister};
            const __STRUCT: &__private::Struct = &__private::Struct {
                name: "",
                help: "",
                prefix: "",
                title: "",
                suffixes: true,
                fields: &[],
            };
            impl #parameters __Metrics for #name #arguments #bounds {
                const STRUCT: &'static __private::Struct = __STRUCT;
            }
            impl #parameters __private::MetricField for #name #arguments #bounds {
                const SHAPE: __private::Shape = __private::Shape::Nested(__STRUCT);
                fn from_handles(_: &mut __private::Handles) -> Self {
                    ::core::unreachable!()
                }
                fn unregister_all(_: &Self) {}
            }
            impl #parameters __Unregister for #name #arguments #bounds {
                fn unregister(&self) {}
            }
        };
    }
}

/// Brings the trait's methods into the scope of a struct that has taken its name.
fn import_trait(name: &Ident, library: &TokenStream) -> Option<TokenStream> {
    (name == "Metrics").then(|| {
        quote! {
            #[allow(unused_imports)]
            use #library::Metrics as _;
        }
    })
}

fn as_literal(value: &Expr) -> Option<&LitStr> {
    match value {
        Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => Some(text),
        _ => None,
    }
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
    let [name, unit, precision, limit, expire_after, window] =
        ["name", "unit", "precision", "limit", "expire_after", "window"]
            .map(|key| option(attributes.get(key).map(Expr::to_token_stream)));
    let (buckets, computed_buckets) = match attributes.get("buckets") {
        Some(Expr::Closure(closure)) if closure.inputs.is_empty() => {
            let body = &closure.body;
            (None, Some(quote!(|| #private::collect_bounds(#body))))
        }
        Some(list) => {
            check_bucket_arguments(list)?;
            (Some(slice(list, quote!(f64))), None)
        }
        None => (None, None),
    };
    let [buckets, computed_buckets] = [buckets, computed_buckets].map(option);
    let quantiles = option(attributes.get("quantiles").map(|list| slice(list, quote!(f64))));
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
            computed_buckets: #computed_buckets,
            quantiles: #quantiles,
            window: #window,
            precision: #precision,
            limit: #limit,
            expire_after: #expire_after,
            panel: #panel,
        }
    })
}

/// Recognizes bounds that are written as in other libraries.
fn check_bucket_arguments(list: &Expr) -> Result<()> {
    let allocates = match list {
        Expr::Reference(reference) => return check_bucket_arguments(&reference.expr),
        Expr::Macro(call) => call.mac.path.is_ident("vec"),
        Expr::MethodCall(call) if call.method == "unwrap" || call.method == "expect" => {
            return check_bucket_arguments(&call.receiver);
        }
        Expr::MethodCall(call) => call.method == "to_vec" || call.method == "collect",
        _ => false,
    };
    if allocates {
        let message = "a `Vec` is not a constant; use an array, or write `buckets = || …`";
        return Err(Error::new_spanned(list, message));
    }
    let Expr::Call(call) = list else { return Ok(()) };
    let Expr::Path(function) = &*call.func else { return Ok(()) };
    let Some(last) = function.path.segments.last() else { return Ok(()) };
    let arguments = Vec::from_iter(call.args.iter().map(|it| it.to_token_stream().to_string()));
    let [start, step, count] = &arguments[..] else { return Ok(()) };
    let powers = format!("`buckets = || powf_buckets({start}, {step}, {count})`");
    let message = match last.ident.to_string().as_str() {
        _ if !last.arguments.is_none() => return Ok(()),
        "linear_buckets" => format!("write `linear_buckets::<{count}>({start}, {step})`"),
        "exponential_buckets" => format!(
            "write `exponential_buckets::<{count}>({start}, {step})` for the bounds of \
             `prometheus`, or {powers} for those of `prometheus-client`"
        ),
        "powf_buckets" => format!("these bounds are not constants; write {powers}"),
        _ => return Ok(()),
    };
    Err(Error::new_spanned(call, message))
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
    // A value of the wrong type is then reported where it is written.
    let reference = quote_spanned!(generated_at(list.span())=> &#list);
    quote!({
        const __LIST: &[#element] = #reference;
        __LIST
    })
}

/// Returns a constant that fails to compile, at the field, if the engine finds a mistake in it.
fn check(identifier: &Ident, index: usize) -> TokenStream {
    quote_spanned! {generated_at(identifier.span())=>
        const _: () = __check(__STRUCT, #index, __EXPORTS);
    }
}
