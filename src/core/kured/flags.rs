//! Resolves kured's flags from its command line and environment, following the rules of its version.
//!
//! An unknown value never falls back to the default. A value that does not parse, comes from a Secret or depends on an
//! unknown version is a [`FlagProblem`].

use std::collections::{BTreeMap, BTreeSet};

use super::command_line::CommandLine;
use super::duration;
use super::flag::{Flag, Kind};
use super::version::{self, UnknownVersion, Version};
use super::zone::LocalZone;
use crate::facts::Container;

/// Where a value comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The flag is not set.
    Default,
    /// The container's command or arguments.
    CommandLine,
    /// The environment variable `KURED_<FLAG>`.
    Environment,
}

/// The flag name of a [`FlagProblem`] that affects all flags.
pub const ALL_FLAGS: &str = "*";

/// Why the value of a flag is not known.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{} {problem}", if flag == ALL_FLAGS { "any flag".to_owned() } else { format!("--{flag}") })]
pub struct FlagProblem {
    /// The flag name, or the unrecognized argument.
    pub flag: String,
    /// The given value, if known.
    pub value: String,
    /// The problem, phrased to follow the flag name.
    pub problem: String,
}

/// A parsed flag value.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Value {
    Bool(bool),
    Int(i64),
    /// In nanoseconds.
    Duration(i64),
    Text(String),
    List(Vec<String>),
}

/// The flags of one kured container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Flags {
    /// The version, from the image tag.
    pub version: Result<Version, UnknownVersion>,
    /// Arguments that prevent kured from starting, and problems that make all flags unknown.
    pub general_problems: Vec<FlagProblem>,
    /// What `--time-zone=Local` stands for.
    pub(super) local_zone: LocalZone,
    /// The flags that may be from the `extraArgs` of kured's chart.
    extra_args: BTreeSet<Flag>,
    /// The flags that are set.
    values: BTreeMap<Flag, (Result<Value, FlagProblem>, Origin)>,
}

/// The values given for a flag. `None` is a value from `valueFrom`.
type Given = Vec<Option<String>>;

impl Flags {
    /// The delays that kured sleeps after it takes its lock (`drain` and `rebootAsRequired` in `cmd/kured/main.go`).
    pub const DELAYS: [Flag; 2] = [Flag::DrainDelay, Flag::RebootDelay];

    /// Parses the flags of a container. `node` is the pod's node, or `None` for a pod template.
    pub fn from_container(container: &Container, node: Option<&str>) -> Self {
        let command = CommandLine::from_container(container, node);
        let version = version::of_image(&container.image);
        let mut problems = Vec::new();
        if let Some(program) = command.program.as_deref().filter(|program| program.rsplit('/').next() != Some("kured"))
        {
            problems.push(problem(
                ALL_FLAGS,
                program,
                "cannot be determined: the container runs another program, which may start kured",
            ));
        }
        for source in &container.env_from {
            problems.push(problem(
                ALL_FLAGS,
                source,
                &format!("may be set by {source} (envFrom), which maint does not read"),
            ));
        }
        let line = parse_command_line(&command, version.as_ref().ok(), &mut problems);
        let variables = command.variables.iter().filter_map(|(name, _)| Flag::of_variable(name));
        let named = line.keys().copied().chain(variables);
        let values = named
            .filter_map(|flag| Some((flag, value_of(flag, line.get(&flag), &command, version.as_ref().ok().copied())?)))
            .collect();
        let (local_zone, extra_args) = (
            LocalZone::from_command_line(&command, &container.mounts),
            super::chart::extra_args(&container.args).unwrap_or_default(),
        );
        Self { version, general_problems: problems, local_zone, extra_args, values }
    }

    /// The value of a boolean flag.
    ///
    /// # Errors
    /// The value is unknown or has another type. The other getters fail in the same way.
    pub fn bool(&self, flag: Flag) -> Result<bool, FlagProblem> {
        match self.value(flag)? {
            Value::Bool(on) => Ok(on),
            _ => Err(problem(flag.as_str(), "", "is not a boolean flag")),
        }
    }

    /// The value of an integer flag.
    pub fn int(&self, flag: Flag) -> Result<i64, FlagProblem> {
        match self.value(flag)? {
            Value::Int(number) => Ok(number),
            _ => Err(problem(flag.as_str(), "", "is not an integer flag")),
        }
    }

    /// The value of a duration flag, in nanoseconds.
    pub fn nanoseconds(&self, flag: Flag) -> Result<i64, FlagProblem> {
        match self.value(flag)? {
            Value::Duration(nanoseconds) => Ok(nanoseconds),
            _ => Err(problem(flag.as_str(), "", "is not a duration flag")),
        }
    }

    /// The value of a duration flag, rounded up to seconds.
    pub fn seconds(&self, flag: Flag) -> Result<i64, FlagProblem> {
        Ok(self.nanoseconds(flag)?.saturating_add(999_999_999).div_euclid(1_000_000_000))
    }

    /// The value of a string flag.
    pub fn text(&self, flag: Flag) -> Result<String, FlagProblem> {
        match self.value(flag)? {
            Value::Text(text) => Ok(text),
            _ => Err(problem(flag.as_str(), "", "is not a string flag")),
        }
    }

    /// The value of a list flag.
    pub fn list(&self, flag: Flag) -> Result<Vec<String>, FlagProblem> {
        match self.value(flag)? {
            Value::List(list) => Ok(list),
            _ => Err(problem(flag.as_str(), "", "is not a list flag")),
        }
    }

    /// Where the flag's value comes from.
    pub fn origin(&self, flag: Flag) -> Origin {
        self.values.get(&flag).map_or(Origin::Default, |(_, origin)| *origin)
    }

    /// Whether the flag is known to be given, even if its value is not.
    pub fn is_set(&self, flag: Flag) -> bool {
        self.origin(flag) != Origin::Default
    }

    /// Whether a change in kured's chart must go into `extraArgs`, which wins over `configuration`.
    pub fn needs_extra_args(&self, flag: Flag) -> bool {
        self.extra_args.contains(&flag)
    }

    /// Like [`Flag::describe`], with the place that takes effect in this kured.
    pub fn describe(&self, flag: Flag) -> String {
        if self.origin(flag) == Origin::Environment {
            format!("the variable {} (chart: extraEnvVars)", flag.variable())
        } else if self.needs_extra_args(flag) {
            format!("--{flag} (chart: extraArgs.{flag})")
        } else {
            flag.describe()
        }
    }

    /// All problems: the general ones, then those of each flag in order.
    pub fn problems(&self) -> Vec<FlagProblem> {
        let values = self.values.values().filter_map(|(value, _)| value.as_ref().err());
        self.general_problems.iter().chain(values).cloned().collect()
    }

    /// Formats the flag's value in kured's syntax.
    pub fn format_value(&self, flag: Flag) -> String {
        match self.given_or_default(flag) {
            Ok(Value::Bool(on)) => on.to_string(),
            Ok(Value::Int(number)) => number.to_string(),
            Ok(Value::Duration(nanoseconds)) => duration::format(nanoseconds),
            Ok(Value::Text(text)) if text.is_empty() => "empty".to_owned(),
            Ok(Value::Text(text)) => text,
            Ok(Value::List(list)) => list.join(","),
            Err(error) if error.value.is_empty() => "unknown".to_owned(),
            Err(error) => error.value,
        }
    }

    fn value(&self, flag: Flag) -> Result<Value, FlagProblem> {
        // A problem that affects all flags takes precedence.
        if let Some(hidden) = self.general_problems.iter().find(|problems| problems.flag == ALL_FLAGS) {
            return Err(FlagProblem { flag: flag.as_str().to_owned(), ..hidden.clone() });
        }
        self.given_or_default(flag)
    }

    fn given_or_default(&self, flag: Flag) -> Result<Value, FlagProblem> {
        match self.values.get(&flag) {
            Some((value, _)) => value.clone(),
            None => parse_value(flag, &[Some(flag.spec().default.to_owned())]),
        }
    }
}

fn problem(flag: &str, value: &str, text: &str) -> FlagProblem {
    FlagProblem { flag: flag.to_owned(), value: value.to_owned(), problem: text.to_owned() }
}

/// Parses the command line like pflag. A non-boolean flag consumes the next argument, `--` ends the flags, and
/// positional arguments are ignored.
fn parse_command_line(
    command: &CommandLine,
    version: Option<&Version>,
    problems: &mut Vec<FlagProblem>,
) -> BTreeMap<Flag, Given> {
    let mut given: BTreeMap<Flag, Given> = BTreeMap::new();
    let mut rest = command.args.iter();
    while let Some((raw, arg)) = rest.next() {
        let Some(arg) = arg else {
            let named =
                raw.strip_prefix("--").and_then(|long| long.split_once('=')).map(|(name, _)| name.parse::<Flag>());
            match named {
                Some(Ok(flag)) => given.entry(flag).or_default().push(None),
                // Even the flag name is unknown.
                _ => problems.push(problem(
                    ALL_FLAGS,
                    raw,
                    "may be set by an argument that comes from valueFrom, which maint does not read",
                )),
            }
            continue;
        };
        if arg == "--" {
            break;
        }
        let Some(long) = arg.strip_prefix("--") else {
            if arg.len() > 1 && arg.starts_with('-') {
                problems.push(problem(
                    arg.trim_start_matches('-'),
                    arg,
                    "is written with a single dash, so kured will not start",
                ));
            }
            continue;
        };
        let (name, value) = long.split_once('=').map_or((long, None), |(name, value)| (name, Some(value.to_owned())));
        let Ok(flag) = name.parse::<Flag>() else {
            problems.push(problem(
                name,
                value.as_deref().unwrap_or_default(),
                "is not a flag of kured 1.23.0, which will not start with it",
            ));
            continue;
        };
        let since = flag.spec().since;
        if let Some(version) = version.filter(|version| **version < since) {
            problems.push(problem(
                name,
                "",
                &format!("requires kured {since} or later, so kured {version} will not start"),
            ));
        }
        let value = match value {
            Some(value) => Some(value),
            None if flag.spec().kind == Kind::Bool => Some("true".to_owned()),
            None => match rest.next() {
                Some((_, next)) => next.clone(),
                None => {
                    problems.push(problem(name, "", "has no value, so kured will not start"));
                    continue;
                }
            },
        };
        given.entry(flag).or_default().push(value);
    }
    given
}

/// The effective value of a flag and its origin, or `None` if it has its default.
fn value_of(
    flag: Flag,
    line: Option<&Given>,
    command: &CommandLine,
    version: Option<Version>,
) -> Option<(Result<Value, FlagProblem>, Origin)> {
    let spec = flag.spec();
    let known = version.is_none_or(|version| version >= spec.since);
    let variable = command.variable(&flag.variable());
    let wins = version.map(|version| version >= Version::ENVIRONMENT_WINS);
    let variable = match (variable, wins, spec.kind) {
        // An older version ignores the variable of a flag that it does not have.
        _ if !known => None,
        // Since 1.16.2, `--blocking-pod-selector` cannot be set from the environment.
        (Some(_), Some(true), Kind::Array) => None,
        // Older versions use viper, which ignores empty variables.
        (Some(Some(text)), Some(false), _) if text.is_empty() => None,
        (variable, _, _) => variable,
    };
    Some(match (line, variable) {
        (None, None) => return None,
        (Some(line), None) => (parse_value(flag, line), Origin::CommandLine),
        (None, Some(variable)) => {
            let value = parse_value(flag, std::slice::from_ref(variable));
            // Whether an empty or array variable applies depends on the version.
            let unsure = wins.is_none() && (variable.as_deref() == Some("") || spec.kind == Kind::Array);
            let value = if unsure { Err(needs_version(flag, variable.as_deref())) } else { value };
            (value, Origin::Environment)
        }
        (Some(line), Some(variable)) => match wins {
            // pflag appends to a list that is already set.
            Some(true) if spec.kind == Kind::Slice => {
                let both: Given = line.iter().chain([variable]).cloned().collect();
                (parse_value(flag, &both), Origin::Environment)
            }
            Some(true) => (parse_value(flag, std::slice::from_ref(variable)), Origin::Environment),
            Some(false) => (parse_value(flag, line), Origin::CommandLine),
            None => {
                let (by_line, by_variable) =
                    (parse_value(flag, line), parse_value(flag, std::slice::from_ref(variable)));
                let same = by_line.is_ok() && by_line == by_variable;
                (if same { by_line } else { Err(needs_version(flag, variable.as_deref())) }, Origin::Environment)
            }
        },
    })
}

fn needs_version(flag: Flag, variable: Option<&str>) -> FlagProblem {
    let text = format!(
        "is set by {}, whose effect depends on kured's version, and the image tag has no version",
        flag.variable()
    );
    problem(flag.as_str(), variable.unwrap_or_default(), &text)
}

fn parse_value(flag: Flag, given: &[Option<String>]) -> Result<Value, FlagProblem> {
    let mut texts = Vec::new();
    for text in given {
        let Some(text) = text else {
            return Err(problem(flag.as_str(), "", "cannot be determined: its value comes from valueFrom"));
        };
        texts.push(text.as_str());
    }
    let last = texts.last().copied().unwrap_or_default();
    let invalid = |why: &str| problem(flag.as_str(), last, &format!("has invalid value `{last}`: {why}"));
    match flag.spec().kind {
        Kind::Bool => match last {
            // Go's strconv.ParseBool.
            "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(Value::Bool(true)),
            "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(Value::Bool(false)),
            _ => Err(invalid("expected true or false")),
        },
        Kind::Int => last.parse().map(Value::Int).map_err(|_| invalid("expected an integer")),
        Kind::Duration => duration::parse(last).map(Value::Duration).map_err(invalid),
        Kind::Text => Ok(Value::Text(last.to_owned())),
        Kind::Array => {
            Ok(Value::List(texts.iter().filter(|text| !text.is_empty()).map(|&text| text.to_owned()).collect()))
        }
        // Each occurrence is one CSV record. An empty string is an empty list.
        Kind::Slice if texts.iter().any(|text| text.contains('"')) => {
            Err(invalid("maint does not support quotes in a list"))
        }
        Kind::Slice => {
            let parts = texts.iter().filter(|text| !text.is_empty()).flat_map(|text| text.split(','));
            Ok(Value::List(parts.map(str::to_owned).collect()))
        }
    }
}

#[cfg(test)]
mod tests;
