//! Kubernetes labels and label selectors.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use crate::api::meta::shared::Shared;

/// Labels, sorted by key. Objects share equal labels, and a set that differs in one label shares the others.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Labels(Shared<Box<[Shared<(String, String)>]>>);

impl Labels {
    /// The value of a label.
    pub fn get(&self, key: &str) -> Option<&String> {
        self.entries().find(|(known, _)| *known == key).map(|(_, value)| value)
    }

    /// Whether the label exists.
    pub fn contains_key(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    /// Whether there are no labels.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Keys and values.
    pub fn entries(&self) -> impl Iterator<Item = (&String, &String)> {
        self.0.iter().map(|label| {
            let (key, value) = &**label;
            (key, value)
        })
    }

    /// The keys.
    pub fn keys(&self) -> impl Iterator<Item = &String> + Clone {
        self.0.iter().map(|label| {
            let (key, _) = &**label;
            key
        })
    }
}

impl From<BTreeMap<String, String>> for Labels {
    fn from(labels: BTreeMap<String, String>) -> Self {
        Self(Shared::from(labels.into_iter().map(Shared::from).collect::<Box<[Shared<(String, String)>]>>()))
    }
}

/// A later value replaces an earlier one.
impl<K: ToString, V: ToString> FromIterator<(K, V)> for Labels {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(labels: I) -> Self {
        let owned = labels.into_iter().map(|(key, value)| (key.to_string(), value.to_string()));
        owned.collect::<BTreeMap<_, _>>().into()
    }
}

/// `matchLabels` and `matchExpressions`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct LabelSelector {
    /// Every label must have this value.
    pub match_labels: Labels,
    /// Expressions that must all match: key, operator and values.
    pub expressions: Vec<(String, String, Vec<String>)>,
}

impl LabelSelector {
    /// Whether labels satisfy it. The empty selector matches everything.
    pub fn matches(&self, labels: &Labels) -> bool {
        self.match_labels.entries().all(|(key, value)| labels.get(key) == Some(value))
            && self.expressions.iter().all(|(key, operator, values)| {
                let value = labels.get(key);
                match operator.as_str() {
                    "In" => value.is_some_and(|value| values.contains(value)),
                    "NotIn" => value.is_none_or(|value| !values.contains(value)),
                    "Exists" => value.is_some(),
                    "Gt" => compare_numbers(value, values) == Some(Ordering::Greater),
                    "Lt" => compare_numbers(value, values) == Some(Ordering::Less),
                    _ => value.is_none(),
                }
            })
    }
}

/// Compares the value of a label with the first value of a requirement. `None` unless both are integers.
fn compare_numbers(value: Option<&String>, values: &[String]) -> Option<Ordering> {
    let found: i64 = value?.parse().ok()?;
    let limit: i64 = values.first()?.parse().ok()?;
    Some(found.cmp(&limit))
}
