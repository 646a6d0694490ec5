//! Lists complete Maintenances and reports page by page, so that the caller holds only what it keeps.

use std::future::Future;

use kube::api::ListParams;
use kube::core::Resource;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::call::{WRITE_LIMIT, page_of};
use super::{Calls, WriteError};
use crate::client::api;
use crate::ports::{FULL_OBJECT_PAGE, MAX_HISTORY_PAGES};

/// The most malformed objects that one list names.
const MAX_MALFORMED: usize = 100;

/// A page of complete objects.
#[derive(Debug)]
pub struct ObjectPage<K> {
    /// The objects that could be decoded.
    pub objects: Vec<K>,
    /// An error message for each of the others.
    pub malformed: Vec<String>,
    /// The token for the next page, or `None` on the last page.
    pub next: Option<String>,
}

/// Reads one page of a kind in the entire cluster.
pub(crate) async fn read_page<K: Resource<DynamicType = ()> + DeserializeOwned>(
    calls: &dyn Calls,
    field_selector: Option<&str>,
    continue_token: Option<String>,
) -> Result<ObjectPage<K>, WriteError> {
    let (field_selector, limit) = (field_selector.map(str::to_owned), Some(FULL_OBJECT_PAGE));
    let parameters = ListParams { field_selector, limit, continue_token, ..ListParams::default() };
    let reply = calls.exchange(api::all::<K>().list(&parameters)?, WRITE_LIMIT).await.map_err(WriteError::for_read)?;
    // A long history can take longer than a revision is kept. The server then offers the rest at the latest one.
    let rest = reply.document.as_ref().and_then(|status| status.pointer("/metadata/continue")?.as_str());
    if reply.code == 410
        && let Some(rest) = rest
        && !rest.is_empty()
    {
        return Ok(ObjectPage { objects: Vec::new(), malformed: Vec::new(), next: Some(rest.to_owned()) });
    }
    let page = reply.into_document().map_err(WriteError::for_read)?;
    let (kind, mut objects, mut malformed) = (K::kind(&()), Vec::new(), Vec::new());
    let (items, token) = page_of(&page, &format!("{kind}List"))?;
    for item in items {
        let name = item.pointer("/metadata/name").and_then(Value::as_str).unwrap_or("without a name");
        match K::deserialize(item) {
            Ok(object) => objects.push(object),
            Err(error) => malformed.push(format!("{kind} {name}: {error}")),
        }
    }
    Ok(ObjectPage { objects, malformed, next: (!token.is_empty()).then(|| token.to_owned()) })
}

/// Passes the objects of each page to `visit`, and returns the error messages for malformed objects.
/// Fails if a page cannot be read, or if the server never ends the list.
pub(crate) async fn visit_pages<K, F: Future<Output = Result<ObjectPage<K>, WriteError>>>(
    read: impl Fn(Option<String>) -> F,
    mut visit: impl FnMut(Vec<K>),
) -> Result<Vec<String>, WriteError> {
    let (mut token, mut malformed) = (None, Vec::new());
    for _ in 0..MAX_HISTORY_PAGES {
        let page = read(token.clone()).await?;
        visit(page.objects);
        malformed.extend(page.malformed);
        malformed.truncate(MAX_MALFORMED);
        match page.next {
            None => return Ok(malformed),
            next if next == token => break,
            next => token = next,
        }
    }
    Err(WriteError::Server("the list does not end".to_owned()))
}
