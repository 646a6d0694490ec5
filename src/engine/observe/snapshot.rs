//! Reads the lists of a snapshot. Each page is reduced as it arrives.

use maint_core::dump::snapshot::{ListPlan, SavedList, reduced};
use maint_core::facts::custom::AnyObject;
use maint_core::facts::{Fields, Item, Malformed, Observation, Source, SourceSpec};
use serde_json::Value;

use super::{Observer, list};
use crate::ports::{Page, PageRequest, ReadError, Reader};

impl<R: Reader, S, F> Observer<R, S, F> {
    /// Reads one list of a snapshot.
    pub async fn save(&self, plan: ListPlan) -> SavedList {
        let namespaces = if plan.namespaces.is_empty() { vec![String::new()] } else { plan.namespaces.clone() };
        let selected: Vec<list::Selected> = namespaces.into_iter().map(|name| (name, String::new())).collect();
        let listed = list::read_selected::<Json>(&Reducing(&self.reader), &self.clock, &plan.spec, &selected).await;
        // An item that is not even JSON becomes an object that no source can decode.
        let json = |item: &Item<Json>| match item {
            Item::Valid(json) => json.0.clone(),
            Item::Malformed(_) => reduced(&plan.spec, &Value::Null).to_string(),
        };
        let objects: Observation<Vec<String>> = listed.map(|items| items.iter().map(json).collect());
        (plan, objects)
    }
}

/// Any object, as compact JSON.
#[derive(Clone)]
struct Json(String);

impl Source for Json {
    const SPEC: SourceSpec = AnyObject::SPEC;

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        root.deserialize::<Value>().map(|value| Self(value.to_string()))
    }

    fn item(value: &Value) -> Item<Self> {
        Item::Valid(Self(value.to_string()))
    }
}

/// A reader whose objects have only what a snapshot keeps.
struct Reducing<'a, R>(&'a R);

impl<R: Reader> Reader for Reducing<'_, R> {
    async fn list_page<S: Source>(&self, request: &PageRequest<'_>) -> Result<Page<S>, ReadError> {
        let Page { items, continue_token } = self.0.list_page::<Json>(request).await?;
        let reduce = |item: Item<Json>| match item {
            Item::Valid(json) => S::item(&reduced(request.spec, &serde_json::from_str(&json.0).unwrap_or_default())),
            Item::Malformed(malformed) => Item::Malformed(malformed),
        };
        Ok(Page { items: items.into_iter().map(reduce).collect(), continue_token })
    }
}
