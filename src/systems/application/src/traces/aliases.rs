//! Resolves the other names under which a traced service appears.

use std::collections::HashMap;

use super::names::{Name, Names};
use super::span_table::SpanTable;

/// Makes sidecars part of their service, and tells calls to services from calls to stores.
///
/// A sidecar is named `SERVICE.NAMESPACE`, and a service's host name starts in the same way.
pub(super) fn resolve(table: &mut SpanTable) {
    let names = &table.names;
    let own_spans = table.spans.iter().filter(|span| !span.is_proxy);
    let services: HashMap<&str, Name> = own_spans
        .filter_map(|span| span.service)
        .map(|name| (names.text(name), name))
        .collect();
    // A service that only its sidecar traces is called by the first label of that name.
    let sidecars = table.spans.iter().filter(|span| span.is_proxy);
    let sidecars: HashMap<&str, Name> = sidecars
        .filter_map(|span| Some((names.text(span.service?).split('.').next()?, span.service?)))
        .collect();

    for span in &mut table.spans {
        if span.is_proxy {
            span.service = service_of(span.service, &services, names).or(span.service);
        }
        span.peer = match span.system {
            // A database may be named after the service that owns it.
            Some(system) => span
                .peer
                .filter(|peer| !services.contains_key(names.text(*peer)))
                .or(Some(system)),
            None => service_of(span.peer, &services, names)
                .or_else(|| service_of(span.peer, &sidecars, names))
                .or(span.peer),
        };
    }
}

/// Returns the service that has this name, or its first label.
fn service_of(name: Option<Name>, services: &HashMap<&str, Name>, names: &Names) -> Option<Name> {
    let text = names.text(name?);
    let label = text.split('.').next()?;
    services.get(text).or(services.get(label)).copied()
}
