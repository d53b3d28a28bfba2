//! Reads lists page by page, so that no more than one page is held as JSON.

use std::fmt::Write;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::{ApiClient, ApiError, decode};

/// The number of attempts at a list whose continue token keeps expiring.
const ATTEMPTS: usize = 3;

#[derive(Deserialize)]
struct ListPage<T> {
    #[serde(default)]
    metadata: PageMetadata,
    items: Option<Vec<T>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PageMetadata {
    #[serde(rename = "continue")]
    token: String,
    resource_version: String,
}

/// Lists the objects of a collection. `path` may have a query, such as a label selector.
pub fn list<T: DeserializeOwned>(api: &dyn ApiClient, path: &str) -> Result<Vec<T>, ApiError> {
    list_map(api, path, |object| object)
}

/// Like [`list`], but keeps only what `reduce` returns for each object.
pub fn list_map<T: DeserializeOwned, U>(
    api: &dyn ApiClient,
    path: &str,
    reduce: impl Fn(T) -> U,
) -> Result<Vec<U>, ApiError> {
    Ok(list_with_version(api, path, reduce)?.0)
}

/// Like [`list_map`], and also returns the resource version from which a watch can continue.
pub(crate) fn list_with_version<T: DeserializeOwned, U>(
    api: &dyn ApiClient,
    path: &str,
    reduce: impl Fn(T) -> U,
) -> Result<(Vec<U>, String), ApiError> {
    let first = with_parameter(path, "limit", &api.page_size().to_string());
    let mut next = first.clone();
    let mut items = Vec::new();
    let mut attempt = 1;
    loop {
        let page: ListPage<T> = match api.get(&next) {
            // Pages of different versions do not add up to a state that the cluster ever had.
            Err(ApiError::Expired(_)) if attempt < ATTEMPTS => {
                attempt += 1;
                items.clear();
                next.clone_from(&first);
                continue;
            }
            answer => decode(path, &answer?)?,
        };
        items.extend(page.items.into_iter().flatten().map(&reduce));
        if page.metadata.token.is_empty() {
            return Ok((items, page.metadata.resource_version));
        }
        let following = with_parameter(&first, "continue", &page.metadata.token);
        if following == next {
            return Err(ApiError::Other(format!(
                "the API server returned the same page of {path} twice; check whether a proxy \
                 drops the query string"
            )));
        }
        next = following;
    }
}

/// Appends a parameter to the query of `path`.
pub(crate) fn with_parameter(path: &str, name: &str, value: &str) -> String {
    let separator = if path.contains('?') { '&' } else { '?' };
    let mut path = format!("{path}{separator}{name}=");
    for byte in value.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            path.push(char::from(byte));
        } else {
            let _ = write!(path, "%{byte:02X}");
        }
    }
    path
}
