//! Compiles and evaluates the CEL expressions of custom gates, with time and memory limits.
//!
//! The parser and the interpreter recurse, so they run on a dedicated thread with a large stack. A panic ends only that
//! thread. A thread cannot be killed, so `program` instruments the expression to stop itself.

mod program;
#[cfg(test)]
mod tests;

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use cel::{ExecutionError, Value};
use maint_core::api::{Evidence, Reason, Subject};
use maint_core::config::custom::{Cel, CelInput};
use maint_core::facts::custom::{AnyObject, CustomResult, MAX_ITEMS};
use maint_core::facts::{FailureKind, Item, Listed, Observation};
use maint_core::matrix::classify::one_line;

use program::{Budget, Program};

/// The stack reserves address space. Only the part in use takes memory.
const STACK_BYTES: usize = 128 * 1024 * 1024;
/// Time limit for compiling. The parser builds its tables on first use.
const COMPILE_LIMIT: Duration = Duration::from_secs(10);
/// Time limit for evaluating all objects of one gate.
const EVALUATE_LIMIT: Duration = Duration::from_secs(1);

type Failure = (FailureKind, String);

/// Compiles an expression to validate a configuration.
///
/// # Errors
/// The problem, worded to follow "the expression".
pub fn check(gate: &Cel) -> Result<(), String> {
    evaluate(gate, Vec::new(), COMPILE_LIMIT, &Budget::default()).map(drop).map_err(|(_, why)| why)
}

/// Evaluates an expression on the listed objects that the gate selects.
pub async fn evaluate_gate(gate: Cel, listed: Listed<AnyObject>) -> Observation<CustomResult> {
    match listed {
        Observation::NotQueried => Observation::NotQueried,
        Observation::Absent { at } => Observation::Absent { at },
        Observation::Failed { kind, detail, at } => Observation::Failed { kind, detail, at },
        Observation::Known { value, at } => {
            let result = tokio::task::spawn_blocking(move || evaluate_items(&gate, value, EVALUATE_LIMIT)).await;
            match result.unwrap_or_else(|ended| Err((FailureKind::Server, ended.to_string()))) {
                Ok(value) => Observation::Known { value, at },
                Err((kind, detail)) => Observation::Failed { kind, detail, at },
            }
        }
    }
}

/// The failure for a list that exceeds the limit. Evaluating part of it would be inconclusive.
pub(crate) fn too_many(gate: &Cel) -> Failure {
    (
        FailureKind::Partial,
        format!("more than {MAX_ITEMS} {}; narrow the selection by namespace or labels", gate.selection()),
    )
}

fn evaluate_items(gate: &Cel, items: Vec<Item<AnyObject>>, limit: Duration) -> Result<CustomResult, Failure> {
    let (kind, mut objects) = (gate.kind.as_str(), Vec::new());
    for item in items {
        match item {
            Item::Valid(mut object) if gate.selects(&object.metadata) => {
                // List items have these fields in some responses but not in others.
                object.value["apiVersion"] = gate.api_version.as_str().into();
                object.value["kind"] = kind.into();
                objects.push((object.name(kind), value_of(object.value)));
            }
            Item::Valid(object) if gate.namespace.is_some() && object.metadata.namespace.is_empty() => {
                let evidence = Evidence::new(
                    Subject::verbatim(object.name(kind)),
                    "metadata.namespace",
                    "missing",
                    "a gate without `namespace`",
                );
                return Ok(vec![(Reason::ObservationMalformed, evidence)]);
            }
            Item::Valid(_) => {}
            Item::Malformed(malformed) => {
                let evidence = Evidence::new(
                    &*malformed.object,
                    malformed.path,
                    malformed.problem.trim_start_matches("is "),
                    "a readable field",
                );
                return Ok(vec![(Reason::ObservationMalformed, evidence)]);
            }
        }
    }
    if objects.len() > MAX_ITEMS {
        return Err(too_many(gate));
    }
    // An empty selection would pass trivially.
    if objects.is_empty() && !gate.allow_empty {
        return Ok(vec![(
            Reason::CustomGateSelectorEmpty,
            Evidence::new(Subject::verbatim(gate.selection()), "count", "0", ">= 1"),
        )]);
    }
    if gate.over == CelInput::List {
        let all: Vec<Value> = objects.into_iter().map(|(_, value)| value).collect();
        objects = vec![(gate.selection(), all.into())];
    }
    evaluate(gate, objects, limit, &Budget::default()).map_err(|(kind, why)| (kind, format!("the expression {why}")))
}

/// Compiles the expression and evaluates it for each named value.
fn evaluate(
    gate: &Cel,
    subjects: Vec<(String, Value)>,
    limit: Duration,
    budget: &Budget,
) -> Result<CustomResult, Failure> {
    let variable = match gate.over {
        CelInput::Each => "object",
        CelInput::List => "objects",
    };
    let (source, shared) = (gate.expression.clone(), budget.clone());
    let ((compiled_tx, compiled), (result_tx, result)) = (mpsc::channel(), mpsc::channel());
    // A send fails only if the caller has stopped waiting.
    std::thread::Builder::new()
        .name("cel".to_owned())
        .stack_size(STACK_BYTES)
        .spawn(move || match Program::compile(&source, variable, &shared) {
            Err(why) => drop(compiled_tx.send(Err(why))),
            Ok(mut program) => {
                let _ = compiled_tx.send(Ok(()));
                let faults = subjects.into_iter().filter_map(|(name, value)| to_failure(name, program.run(value)));
                let _ = result_tx.send(faults.collect::<CustomResult>());
            }
        })
        .map_err(|error| (FailureKind::Server, format!("could not be run: cannot start a thread: {error}")))?;

    let compiled = receive(&compiled, COMPILE_LIMIT, budget)?;
    compiled.map_err(|why| (FailureKind::Server, one_line(&why)))?;
    let result = receive(&result, limit, budget)?;
    if budget.is_spent() {
        return Err((FailureKind::Partial, format!("processes more than {} MiB of data", Budget::BYTES >> 20)));
    }
    Ok(result)
}

/// Waits for a message from the interpreter's thread. If none comes, revokes the budget so that the thread stops.
fn receive<T>(channel: &mpsc::Receiver<T>, limit: Duration, budget: &Budget) -> Result<T, Failure> {
    let failure = match channel.recv_timeout(limit) {
        Ok(message) => return Ok(message),
        Err(RecvTimeoutError::Timeout) => {
            (FailureKind::Timeout, format!("timed out after {}", maint_core::text::duration(limit.as_secs())))
        }
        Err(RecvTimeoutError::Disconnected) => (FailureKind::Server, "crashed the interpreter".to_owned()),
    };
    budget.revoke();
    Err(failure)
}

fn to_failure(name: String, result: Result<Value, ExecutionError>) -> Option<(Reason, Evidence)> {
    let (reason, evidence) = match result {
        Ok(Value::Bool(true)) => return None,
        Ok(Value::Bool(false)) => (Reason::CustomGateFalse, not_true(&name, "false")),
        Ok(_) => (Reason::ObservationMalformed, not_true(&name, "not a boolean")),
        Err(ExecutionError::NoSuchKey(key)) => (Reason::CustomGateFieldAbsent, absent(&name, &format!("field {key}"))),
        Err(ExecutionError::IndexOutOfBounds(_)) => (Reason::CustomGateFieldAbsent, absent(&name, "a list entry")),
        // The interpreter's message contains the operands, which may be entire objects.
        Err(ExecutionError::UnsupportedBinaryOperator(operator, left, right)) => {
            let value = format!("invalid (`{operator}` is not defined for {} and {})", left.type_of(), right.type_of());
            (Reason::ObservationMalformed, not_true(&name, &value))
        }
        Err(error) => (Reason::ObservationMalformed, not_true(&name, &format!("invalid ({error})"))),
    };
    Some((reason, evidence))
}

/// Evidence that the expression has this value for the named object.
fn not_true(name: &str, value: &str) -> Evidence {
    Evidence::new(Subject::verbatim(name), "the expression", one_line(value), "true")
}

/// Evidence that the named object lacks a field that the expression reads.
fn absent(name: &str, field: &str) -> Evidence {
    Evidence::new(Subject::verbatim(name), one_line(field), "absent", "a value")
}

/// Converts JSON as Kubernetes does. Integers are signed, so that `replicas + 1` works, and a null field is unset.
fn value_of(json: serde_json::Value) -> Value {
    use serde_json::Value as Json;
    match json {
        Json::Null => Value::Null,
        Json::Bool(flag) => Value::Bool(flag),
        Json::Number(number) => {
            number.as_i64().map(Value::Int).or(number.as_f64().map(Value::Float)).unwrap_or(Value::Null)
        }
        Json::String(text) => text.into(),
        Json::Array(list) => list.into_iter().map(value_of).collect::<Vec<_>>().into(),
        Json::Object(map) => {
            let set = map.into_iter().filter(|(_, value)| !value.is_null());
            set.map(|(key, value)| (key, value_of(value))).collect::<std::collections::HashMap<_, _>>().into()
        }
    }
}
