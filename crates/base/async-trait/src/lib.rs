//! `#[async_trait]` without lifetime bounds.
//!
//! The crate `async-trait` gives each method a `where` clause with lifetimes. In such a method rustc does not cache
//! whether a type is `Send`, and each one that can reach the engine takes seconds to compile. Here all references
//! share one lifetime, which needs no bound. So a method cannot have generic parameters of its own.

use proc_macro::TokenStream;
use quote::{ToTokens as _, format_ident, quote};
use syn::visit_mut::{self, VisitMut};
use syn::{
    Block, FnArg, ImplItem, Item, Pat, ReturnType, Signature, TraitItem, parse_macro_input,
    parse_quote,
};

/// Makes the `async fn`s of a trait, or of its implementation, return boxed futures that are `Send`.
#[proc_macro_attribute]
pub fn async_trait(_arguments: TokenStream, item: TokenStream) -> TokenStream {
    let mut item = parse_macro_input!(item as Item);
    match &mut item {
        Item::Trait(definition) => {
            for item in &mut definition.items {
                if let TraitItem::Fn(method) = item {
                    box_future(&mut method.sig, method.default.as_mut());
                }
            }
        }
        Item::Impl(implementation) => {
            for item in &mut implementation.items {
                if let ImplItem::Fn(method) = item {
                    box_future(&mut method.sig, Some(&mut method.block));
                }
            }
        }
        _ => return quote!(compile_error!("expected a trait or an implementation");).into(),
    }
    item.into_token_stream().into()
}

fn box_future(signature: &mut Signature, body: Option<&mut Block>) {
    if signature.asyncness.take().is_none() {
        return;
    }
    OneLifetime.visit_signature_mut(signature);
    signature.generics.params.push(parse_quote!('future));
    let output = match &signature.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, output) => quote!(#output),
    };
    signature.output = parse_quote! {
        -> ::std::pin::Pin<Box<dyn ::std::future::Future<Output = #output> + Send + 'future>>
    };
    let Some(body) = body else { return };
    // As in an `async fn`, the future owns every argument, even an unused one such as a guard.
    let mut moves = Vec::new();
    for (index, argument) in signature.inputs.iter_mut().enumerate() {
        match argument {
            FnArg::Receiver(receiver) => {
                let name = receiver.self_token;
                moves.push(quote!(let _ = &#name;));
            }
            FnArg::Typed(argument) => {
                let name = format_ident!("__argument{index}");
                let pattern: Pat = std::mem::replace(&mut *argument.pat, parse_quote!(#name));
                moves.push(quote!(let #name = #name; let #pattern = #name;));
            }
        }
    }
    let statements = &body.stmts;
    *body = parse_quote!({
        Box::pin(async move {
            // An async block takes its type from its first `return`. Later values are coerced to it.
            if let Some(output) = None::<#output> {
                return output;
            }
            #(#moves)*
            #(#statements)*
        })
    });
}

/// Names the elided lifetimes of references.
struct OneLifetime;

impl VisitMut for OneLifetime {
    fn visit_receiver_mut(&mut self, receiver: &mut syn::Receiver) {
        if let syn::ReceiverKind::Reference(_, lifetime, _) = &mut receiver.kind {
            lifetime.get_or_insert(parse_quote!('future));
        }
        visit_mut::visit_receiver_mut(self, receiver);
    }

    fn visit_type_reference_mut(&mut self, reference: &mut syn::TypeReference) {
        reference.lifetime.get_or_insert(parse_quote!('future));
        visit_mut::visit_type_reference_mut(self, reference);
    }

    /// The references in `Fn(&T)` have lifetimes of their own.
    fn visit_parenthesized_generic_arguments_mut(
        &mut self,
        _: &mut syn::ParenthesizedGenericArguments,
    ) {
    }
}
