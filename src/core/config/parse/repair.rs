//! Accepts mistakes that have only one possible meaning: a name in another letter case, and `[table]` for `[[table]]`.

use std::ops::Range;

use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use super::encloses;

/// Changes the document so that this error of serde no longer occurs. Returns whether it changed.
pub(super) fn repair(document: &mut DeTable<'_>, error: &toml::de::Error) -> bool {
    let (Some(span), message) = (error.span(), error.message()) else { return false };
    if message.starts_with("invalid type: map, expected a sequence") {
        return document.iter_mut().any(|(_, value)| wrap_in_list(value, &span));
    }
    if !message.starts_with("unknown ") {
        return false;
    }
    // The message has the form ``unknown KIND `name` ...`` and quotes the name that is closest, or all names.
    let mut quoted = message.split('`').skip(1).step_by(2);
    let Some(written) = quoted.next() else { return false };
    let known = quoted.find(|known| *known != written && known.eq_ignore_ascii_case(written));
    known.is_some_and(|known| Rename { span: &span, written, known }.in_table(document))
}

/// Replaces the table at `span` with a list that contains it.
fn wrap_in_list(value: &mut Spanned<DeValue<'_>>, span: &Range<usize>) -> bool {
    let is_at_span = value.span() == *span;
    let DeValue::Table(table) = value.get_mut() else { return false };
    if table.iter_mut().any(|(_, inner)| wrap_in_list(inner, span)) {
        return true;
    }
    if is_at_span {
        let list: DeArray<'_> = [value.clone()].into_iter().collect();
        *value.get_mut() = DeValue::Array(list);
    }
    is_at_span
}

/// The replacement of one key or string inside a span.
struct Rename<'a> {
    span: &'a Range<usize>,
    written: &'a str,
    known: &'a str,
}

impl Rename<'_> {
    fn in_table(&self, table: &mut DeTable<'_>) -> bool {
        let key = table.keys().find(|key| key.get_ref() == self.written && encloses(self.span, &key.span())).cloned();
        let Some(key) = key else { return table.iter_mut().any(|(_, value)| self.in_value(value)) };
        // With both spellings in one table, either value could be meant.
        if table.keys().any(|other| other.get_ref() == self.known) {
            return false;
        }
        let Some(value) = table.remove(&key) else { return false };
        table.insert(Spanned::new(key.span(), self.known.to_owned().into()), value);
        true
    }

    fn in_value(&self, value: &mut Spanned<DeValue<'_>>) -> bool {
        let is_inside = encloses(self.span, &value.span());
        match value.get_mut() {
            DeValue::Table(table) => self.in_table(table),
            DeValue::Array(list) => list.iter_mut().any(|entry| self.in_value(entry)),
            DeValue::String(text) if is_inside && *text == self.written => {
                *text = self.known.to_owned().into();
                true
            }
            _ => false,
        }
    }
}
