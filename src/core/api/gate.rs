//! The enums that describe gates (IDs, moments, policies) and the `names!` macro that declares them.

/// An unrecognized name, with the closest known name as a suggestion.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown {kind} `{name}`{}: {}", suggestion(nearest.as_deref()), known.join(", "))]
pub struct UnknownName {
    /// The kind of name, such as `gate`, `moment` or `reason`.
    pub kind: &'static str,
    /// The name as given.
    pub name: String,
    /// The most similar known name, if any is close enough.
    pub nearest: Option<String>,
    /// All known names.
    pub known: Vec<String>,
}

/// The text between an unknown name and the list of known ones.
fn suggestion(nearest: Option<&str>) -> String {
    match nearest {
        Some(nearest) => format!(", did you mean `{nearest}`? Known"),
        None => "; known".to_owned(),
    }
}

impl UnknownName {
    /// Creates the error and finds the closest match in `known`.
    pub fn new(kind: &'static str, name: &str, known: Vec<String>) -> Self {
        let nearest = known
            .iter()
            .map(|candidate| (strsim::jaro_winkler(&candidate.to_lowercase(), &name.to_lowercase()), candidate))
            .filter(|(similarity, _)| *similarity > 0.75)
            .max_by(|a, b| a.0.total_cmp(&b.0))
            .map(|(_, candidate)| candidate.clone());
        Self { kind, name: name.to_owned(), nearest, known }
    }
}

/// Declares an enum that is serialized as a plain string.
///
/// An optional variant after `else` holds names that are not known at compile time. Its inner type must provide `parse`
/// and `as_str`, and it is not part of `ALL`.
#[macro_export]
macro_rules! names {
    ($(#[$meta:meta])* $type:ident, $kind:literal, { $($(#[$doc:meta])* $variant:ident = $name:expr,)* }
        $(else $(#[$open_doc:meta])* $open:ident($inner:ty))?) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $type { $($(#[$doc])* $variant,)* $($(#[$open_doc])* $open($inner),)? }

        impl $type {
            /// All variants, in output order.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)*];

            /// Returns the serialized name.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $name,)* $(Self::$open(name) => name.as_str(),)? }
            }
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl std::str::FromStr for $type {
            type Err = $crate::api::UnknownName;
            fn from_str(name: &str) -> Result<Self, Self::Err> {
                $(if let Some(found) = <$inner>::parse(name) {
                    return Ok(Self::$open(found));
                })?
                Self::ALL.iter().copied().find(|known| known.as_str() == name).ok_or_else(|| {
                    $crate::api::UnknownName::new($kind, name, Self::ALL.iter().map(|n| n.as_str().to_owned()).collect())
                })
            }
        }

        impl From<$type> for $crate::api::Lenient<$type> {
            fn from(value: $type) -> Self {
                Self::Known(value)
            }
        }

        impl From<$type> for &'static str {
            fn from(value: $type) -> Self {
                value.as_str()
            }
        }

        impl serde::Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.as_str())
            }
        }

        impl<'de> serde::Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let name = <std::borrow::Cow<'de, str> as serde::Deserialize>::deserialize(deserializer)?;
                name.parse().map_err(serde::de::Error::custom)
            }
        }
    };
}
pub use names;

names! {
    /// The point in a run at which a gate is evaluated.
    Moment, "moment", {
        /// Before the node is changed.
        ///
        /// While a gate blocks, the request waits. In an open window, maint evaluates it every 30 seconds. A manual
        /// request ends after `start_timeout_seconds`; an unattended one waits for the next window.
        Start = "start",
        /// While the node is cordoned and draining, before each batch of evictions.
        ///
        /// While a gate blocks, evictions stop. The run rolls back after `handover_timeout_seconds`.
        Cordoned = "cordoned",
        /// Immediately before the irreversible action, using fresh reads.
        ///
        /// While a gate blocks, the drained node is not rebooted. The run rolls back after `handover_timeout_seconds`.
        Handover = "handover",
        /// After the node returns, until it is verified.
        ///
        /// While a gate blocks, maint keeps its cordon, unless an application can run nowhere else. The run is held
        /// after `verify_timeout_seconds`.
        Verify = "verify",
        /// After the uncordon, until the cluster is healthy again.
        ///
        /// While a gate blocks, no other node starts. The run is held as `NotSettled` after `settle_timeout_seconds`
        /// without progress, such as that of a rebuild.
        Settle = "settle",
    }
}

names! {
    /// How a gate's findings affect a run.
    Policy, "policy", {
        /// Findings with status `block` or `unknown` block the run.
        Require = "require",
        /// Findings are reported but do not block the run.
        Warn = "warn",
        /// The gate is not evaluated.
        Off = "off",
    }
}

names! {
    /// How a scope treats the node's pods.
    Strategy, "strategy", {
        /// No pod is evicted.
        CordonOnly = "cordon-only",
        /// Pods are evicted before the action.
        Drain = "drain",
    }
}

names! {
    /// How a run was requested. Windows and the mode apply only to unattended runs.
    Trigger, "trigger", {
        /// Requested by a user.
        Manual = "manual",
        /// Requested by kured, a trigger on the node, or `maint reboot --tonight`.
        Unattended = "unattended",
    }
}

#[cfg(test)]
mod tests {
    use crate::api::GateId;

    #[test]
    fn names_are_kebab_case_and_round_trip() {
        for gate in GateId::ALL {
            assert!(gate.as_str().chars().all(|c| c.is_ascii_lowercase() || c == '-'), "{gate}");
            assert_eq!(gate.as_str().parse::<GateId>().as_ref(), Ok(gate));
        }
    }

    #[test]
    fn unknown_name_suggests_the_closest_match() {
        let error = "longhorn-volume".parse::<GateId>().expect_err("no such gate");
        assert_eq!(error.nearest.as_deref(), Some("longhorn-volumes"));
        assert!(error.to_string().starts_with("unknown gate `longhorn-volume`, did you mean `longhorn-volumes`?"));
    }
}
