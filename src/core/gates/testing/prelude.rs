//! The names that the tests of every gate use.

pub(crate) use serde_json::{Value, json};

pub(crate) use super::changes::*;
pub(crate) use super::longhorn::*;
pub(crate) use super::*;
pub(crate) use crate::api::Moment::{self, *};
pub(crate) use crate::api::Reason::{self, *};
pub(crate) use crate::api::SourceId::*;
pub(crate) use crate::api::Status::{self, *};
pub(crate) use crate::api::{Finding, Trigger};
pub(crate) use crate::facts::{FailureKind, Observation};
pub(crate) use crate::gates::RunContext;
pub(crate) use crate::testing::*;
