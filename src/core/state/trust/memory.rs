//! Remembers verdicts, so that evidence is read rarely and a run does not lose a component when a read fails.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::{Claim, Verdict};

/// How long an accepted claim is used before it is judged again.
const ACCEPTED_FOR: SignedDuration = SignedDuration::from_mins(10);
/// The same for a rejected claim. It equals the maximum age of the DaemonSets.
const REJECTED_FOR: SignedDuration = SignedDuration::from_secs(30);
/// How long a verdict outlasts its evidence.
const RETAINED_FOR: SignedDuration = SignedDuration::from_hours(24);

/// The verdicts of one process.
#[derive(Debug, Default)]
pub struct Memory(BTreeMap<Claim, Entry>);

#[derive(Debug, Clone, Copy)]
struct Entry {
    is_accepted: bool,
    /// When the claim was last judged.
    judged: Timestamp,
    /// When evidence last supported the verdict.
    confirmed: Timestamp,
}

impl Memory {
    /// The verdict on a claim, unless it must be judged now.
    pub fn recall(&self, claim: &Claim, now: Timestamp) -> Option<bool> {
        let entry = self.0.get(claim)?;
        let limit = if entry.is_accepted { ACCEPTED_FOR } else { REJECTED_FOR };
        (now.duration_since(entry.judged).abs() < limit).then_some(entry.is_accepted)
    }

    /// Records a new verdict, and returns the one to use. A failed read changes no verdict, and an accepted claim stays
    /// accepted for a day, during which its binding or its pods may be recreated.
    pub fn record(&mut self, claim: &Claim, verdict: Verdict, now: Timestamp) -> Verdict {
        self.0.retain(|_, entry| now.duration_since(entry.confirmed) < RETAINED_FOR);
        let entry = match (self.0.get(claim).copied(), verdict) {
            (Some(known @ Entry { is_accepted: true, .. }), Ok(false)) | (Some(known), Err(_)) => {
                Entry { judged: now, ..known }
            }
            (_, Ok(is_accepted)) => Entry { is_accepted, judged: now, confirmed: now },
            (None, Err(missing)) => return Err(missing),
        };
        self.0.insert(claim.clone(), entry);
        Ok(entry.is_accepted)
    }
}
