//! Builds API requests with [`kube::core::Request`], which needs no client.

use kube::api::{DeleteParams, ListParams, PatchParams, PostParams, Preconditions};
pub use kube::core::request::Error as RequestError;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind, NamespaceResourceScope, Request, Resource};
use maint_core::facts::SourceSpec;
use serde::Serialize;

/// A request that is ready to be sent.
pub type ApiRequest = http::Request<Vec<u8>>;

/// The objects of a kind in the entire cluster.
pub fn all<K: Resource<DynamicType = ()>>() -> Request {
    Request::new(K::url_path(&(), None))
}

/// The objects of a kind in one namespace.
pub fn namespaced<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(namespace: &str) -> Request {
    Request::new(K::url_path(&(), Some(namespace)))
}

/// The objects of a source, in one namespace or in the entire cluster.
pub fn of_source(spec: &SourceSpec, namespace: Option<&str>) -> Request {
    let kind = GroupVersionKind::gvk(spec.group, spec.version, spec.kind);
    let resource = ApiResource::from_gvk_with_plural(&kind, spec.resource);
    Request::new(DynamicObject::url_path(&resource, namespace))
}

/// A GET of a path that names no resource, such as `/version`.
pub fn get(path: &str) -> Result<ApiRequest, RequestError> {
    http::Request::get(path).body(Vec::new()).map_err(RequestError::BuildRequest)
}

/// Lists only the object with this name, which needs no permission to get it.
pub fn named(name: &str) -> ListParams {
    ListParams::default().fields(&format!("metadata.name={name}"))
}

/// Creates or replaces an object as this field manager.
pub fn post_as(manager: &str) -> PostParams {
    PostParams { field_manager: Some(manager.to_owned()), ..PostParams::default() }
}

/// Patches an object as this field manager.
pub fn patch_as(manager: &str) -> PatchParams {
    PatchParams { field_manager: Some(manager.to_owned()), ..PatchParams::default() }
}

/// Deletes an object only if it has this UID.
pub fn if_uid(uid: &str) -> DeleteParams {
    DeleteParams::default().preconditions(Preconditions { uid: Some(uid.to_owned()), resource_version: None })
}

/// Serializes an object as the body of a request.
pub fn body(object: &impl Serialize) -> Result<Vec<u8>, RequestError> {
    Ok(serde_json::to_value(object).map_err(RequestError::SerializeBody)?.to_string().into_bytes())
}

/// Appends a `key=value` that kube's parameters lack to a request that has a query.
pub(crate) fn with_parameter(mut request: ApiRequest, parameter: &str) -> Result<ApiRequest, RequestError> {
    let uri = http::Uri::try_from(format!("{}&{parameter}", request.uri()));
    *request.uri_mut() = uri.map_err(|error| RequestError::BuildRequest(error.into()))?;
    Ok(request)
}

/// Turns a merge patch whose body is a list of operations into a JSON patch. `Patch::Json` needs an optional feature of kube,
/// and differs only in this header.
pub(crate) fn as_json_patch(mut request: ApiRequest) -> ApiRequest {
    request
        .headers_mut()
        .insert(http::header::CONTENT_TYPE, http::HeaderValue::from_static("application/json-patch+json"));
    request
}
