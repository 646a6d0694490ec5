//! Converts a YAML document to JSON text without building a tree.
//!
//! YAML is read the way kubectl writes it. kubectl quotes every string that YAML 1.1 would read as another type, so an
//! unquoted `yes` is true. Timestamps and words such as `nan` stay strings.

use std::fmt;

use serde::Serialize;
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

/// The JSON may be twice as large as the YAML, plus this many bytes. Only aliases can exceed that.
const EXPANSION_BYTES: usize = 1024 * 1024;

/// Converts one document. An error has its 1-based line in the document.
pub fn to_json(yaml: &str) -> Result<String, (usize, String)> {
    let mut writer = Writer { json: Vec::new(), limit: yaml.len().saturating_mul(2).saturating_add(EXPANSION_BYTES) };
    serde_saphyr::with_deserializer_from_str_with_options(yaml, options(), |input| (&mut writer).deserialize(input))
        .map_err(|error| {
            let line = error.location().map_or(1, |location| usize::try_from(location.line()).unwrap_or(1).max(1));
            (line, error.without_snippet().to_string().lines().next().unwrap_or_default().to_owned())
        })?;
    writer.json.shrink_to_fit();
    String::from_utf8(writer.json).map_err(|error| (1, error.to_string()))
}

fn options() -> serde_saphyr::Options {
    serde_saphyr::options! {
        // The size of the file already bounds the counts. Nesting and aliases stay limited, because they can expand.
        budget: serde_saphyr::budget! {
            max_events: usize::MAX,
            max_nodes: usize::MAX,
            max_total_scalar_bytes: usize::MAX,
            max_depth: 128,
            max_recorded_anchor_events: 100_000,
            max_recorded_anchor_bytes: 8 * EXPANSION_BYTES,
        },
        // kubectl writes no aliases at all.
        alias_limits: serde_saphyr::alias_limits! { max_total_replayed_events: 10_000 },
        leading_zero_numbers_as_strings: true,
        allow_numeric_underscores: false,
        non_finite_float_policy: serde_saphyr::options::NonFiniteFloatPolicy::AsString,
        with_snippet: false,
    }
}

/// Appends each value that it visits as JSON.
struct Writer {
    json: Vec<u8>,
    limit: usize,
}

impl Writer {
    fn scalar<E: de::Error>(&mut self, value: impl Serialize) -> Result<(), E> {
        serde_json::to_writer(&mut self.json, &value).map_err(E::custom)?;
        if self.json.len() > self.limit {
            return Err(E::custom("aliases expand the document to more than twice its size plus 1 MiB"));
        }
        Ok(())
    }

    /// Ends a list or an object, in place of the comma after its last entry.
    fn close(&mut self, bracket: u8) {
        self.json.pop_if(|last| *last == b',');
        self.json.push(bracket);
    }
}

impl<'de> DeserializeSeed<'de> for &mut Writer {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Writer {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value that JSON can hold")
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.scalar(())
    }

    fn visit_none<E: de::Error>(self) -> Result<(), E> {
        self.scalar(())
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<(), E> {
        self.scalar(value)
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<(), E> {
        self.scalar(value)
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<(), E> {
        self.scalar(value)
    }

    /// kubectl does not quote a text such as a long hexadecimal key, because it is too large to be one of its numbers.
    fn visit_u128<E: de::Error>(self, value: u128) -> Result<(), E> {
        self.scalar(format!("{value:#x}"))
    }

    fn visit_i128<E: de::Error>(self, value: i128) -> Result<(), E> {
        self.scalar(value.to_string())
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<(), E> {
        self.scalar(value)
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<(), E> {
        self.scalar(value)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        self.json.push(b'[');
        while list.next_element_seed(&mut *self)?.is_some() {
            self.json.push(b',');
        }
        self.close(b']');
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        self.json.push(b'{');
        while let Some(key) = map.next_key::<String>()? {
            self.scalar::<A::Error>(key)?;
            self.json.push(b':');
            map.next_value_seed(&mut *self)?;
            self.json.push(b',');
        }
        self.close(b'}');
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use serde_json::{Value, json};

    use super::*;

    fn read(text: &str) -> Result<Value, String> {
        to_json(text).map(|json| serde_json::from_str(&json).expect("JSON")).map_err(|(_, problem)| problem)
    }

    #[test]
    fn parses_scalars_like_kubectl() {
        let rows: &[(&str, Value)] = &[
            ("true", json!(true)),
            ("\"true\"", json!("true")),
            ("yes", json!(true)),
            ("\"yes\"", json!("yes")),
            ("'no'", json!("no")),
            ("\"on\"", json!("on")),
            ("\"y\"", json!("y")),
            ("null", json!(null)),
            ("~", json!(null)),
            ("\"null\"", json!("null")),
            ("", json!(null)),
            ("\"\"", json!("")),
            ("42", json!(42)),
            ("\"42\"", json!("42")),
            ("21474836480", json!(21_474_836_480_i64)),
            ("9223372036854775807", json!(i64::MAX)),
            ("-1", json!(-1)),
            ("1.5", json!(1.5)),
            ("\"1e3\"", json!("1e3")),
            ("\"0755\"", json!("0755")),
            ("1_000", json!("1_000")),
            ("0x123456789abcdef0123456789abcdef0", json!("0x123456789abcdef0123456789abcdef0")),
            ("-18446744073709551616", json!("-18446744073709551616")),
            ("2026-11-30T01:00:00Z", json!("2026-11-30T01:00:00Z")),
            ("\"2026-11-30T01:00:00Z\"", json!("2026-11-30T01:00:00Z")),
            ("2026-11-30", json!("2026-11-30")),
            ("nan", json!("nan")),
            ("inf", json!("inf")),
            ("infinity", json!("infinity")),
            ("v1.33.1+k3s1", json!("v1.33.1+k3s1")),
            ("10.0.0.1", json!("10.0.0.1")),
            ("1:20", json!("1:20")),
            ("5Gi", json!("5Gi")),
            ("{}", json!({})),
            ("[]", json!([])),
        ];
        for (text, expected) in rows {
            let got = read(&format!("value: {text}\n"));
            assert_eq!(got.as_ref().map(|document| &document["value"]), Ok(expected), "{text}");
        }
    }

    #[test]
    fn block_text_keeps_its_lines() {
        let text = "data:\n  a: |\n    {\"x\": \"yes\"}\n    --- not a marker\n  b: |-\n    one\n    two\n  c: >-\n    one\n    two\n";
        let expected = json!({"data": {"a": "{\"x\": \"yes\"}\n--- not a marker\n", "b": "one\ntwo", "c": "one two"}});
        assert_eq!(read(text), Ok(expected));
    }

    #[test]
    fn aliases_and_depth_are_bounded() {
        assert_eq!(read("a: &a [1]\nb: *a\n"), Ok(json!({"a": [1], "b": [1]})));
        let mut deep = "a0: &a0 [x,x,x,x,x,x,x,x,x,x]\n".to_owned();
        for level in 1..12 {
            let alias = format!("*a{}", level - 1);
            let _ = writeln!(deep, "a{level}: &a{level} [{}]", vec![alias; 10].join(","));
        }
        assert!(read(&deep).is_err());
        let wide = format!("a: &a {}\nb: [{}]\n", "x".repeat(60_000), "*a,".repeat(90));
        assert!(read(&wide).is_err_and(|problem| problem.contains("aliases expand the document")));
        assert!(read(&format!("a: {}{}\n", "[".repeat(5_000), "]".repeat(5_000))).is_err());
    }
}
