//! Reads the lists of a snapshot. Each page is reduced as it arrives.

use async_trait::async_trait;
use maint_core::dump::snapshot::{ListPlan, SavedList, reduced};
use maint_core::facts::custom::AnyObject;
use maint_core::facts::{Fields, Item, Malformed, Observation, Source, SourceSpec};
use serde_json::Value;

use super::{Observer, list};
use crate::ports::{AnyPage, NewItems, PageRequest, ReadError, Reader, items_of, list_page, typed};

impl Observer {
    /// Reads one list of a snapshot.
    pub async fn save(&self, plan: ListPlan) -> SavedList {
        let namespaces = if plan.namespaces.is_empty() { vec![String::new()] } else { plan.namespaces.clone() };
        let selected: Vec<list::Selected> = namespaces.into_iter().map(|name| (name, String::new())).collect();
        let reader = Reducing(&*self.reader);
        let listed = typed(list::read_selected(&reader, &self.clock, &plan.spec, items_of::<Json>, &selected).await);
        let objects: Observation<Vec<String>> =
            listed.map(|items: &Vec<Item<Json>>| items.iter().map(|item| saved_text(item, &plan.spec)).collect());
        (plan, objects)
    }
}

/// An item that is not even JSON becomes an object that no source can decode.
fn saved_text(item: &Item<Json>, spec: &SourceSpec) -> String {
    match item {
        Item::Valid(json) => json.0.clone(),
        Item::Malformed(_) => reduced(spec, &Value::Null).to_string(),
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
struct Reducing<'a>(&'a dyn Reader);

#[async_trait]
impl Reader for Reducing<'_> {
    async fn read_page(&self, request: &PageRequest<'_>, new: NewItems) -> Result<AnyPage, ReadError> {
        let page = list_page::<Json>(self.0, request).await?;
        let mut items = new();
        for item in page.items {
            match item {
                Item::Valid(json) => {
                    items.push_object(&reduced(request.spec, &serde_json::from_str(&json.0).unwrap_or_default()));
                }
                Item::Malformed(malformed) => items.push_malformed(malformed),
            }
        }
        Ok(AnyPage { items, continue_token: page.continue_token })
    }
}
