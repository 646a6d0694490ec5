//! CPU time per program. The control plane, maint and the benchmark share the same CPUs.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context, Result};

/// /proc counts in ticks of 10 ms (`getconf CLK_TCK` is 100 on all supported systems).
const TICKS: f64 = 100.0;
/// The benchmark process, including its fake kubelets.
const OWN: &str = "bench and its kubelets";
/// Child processes that have exited, such as kubectl.
const ENDED: &str = "exited programs";

/// CPU seconds by program.
#[derive(Clone, Debug, Default)]
pub struct CpuUsage(BTreeMap<String, f64>);

impl CpuUsage {
    /// The usage of this process and its children so far.
    pub fn now() -> Result<Self> {
        let own = std::process::id();
        let mut spent = BTreeMap::new();
        for entry in fs::read_dir("/proc")? {
            let Ok(id) = entry?.file_name().to_string_lossy().parse::<u32>() else { continue };
            // The process may have exited meanwhile.
            let Ok(stat) = Stat::of(id) else { continue };
            if id == own {
                spent.insert(OWN.to_owned(), stat.own);
                spent.insert(ENDED.to_owned(), stat.ended);
            } else if stat.parent == own {
                *spent.entry(stat.name).or_default() += stat.own;
            }
        }
        Ok(Self(spent))
    }

    /// The usage since an earlier sample.
    pub fn since(&self, earlier: &Self) -> Self {
        let used = |(name, now): (&String, &f64)| {
            (name.clone(), (now - earlier.0.get(name).copied().unwrap_or_default()).max(0.0))
        };
        Self(self.0.iter().map(used).collect())
    }

    /// Formats the usage, largest first, omitting idle programs.
    pub fn text(&self) -> String {
        let mut all: Vec<_> = self.0.iter().filter(|(_, seconds)| **seconds >= 1.0 / TICKS).collect();
        all.sort_by(|first, other| other.1.total_cmp(first.1));
        let total: f64 = all.iter().map(|(_, seconds)| **seconds).sum();
        let each: Vec<_> = all.iter().map(|(name, seconds)| format!("{name} {seconds:.2}")).collect();
        format!("{total:.2} s ({})", each.join(", "))
    }
}

/// The CPU seconds of one process so far, across all threads.
pub fn of_process(id: u32) -> Result<f64> {
    Ok(Stat::of(id)?.own)
}

/// Fields of /proc/ID/stat (proc(5)).
struct Stat {
    name: String,
    parent: u32,
    own: f64,
    ended: f64,
}

impl Stat {
    fn of(id: u32) -> Result<Self> {
        let stat = fs::read_to_string(format!("/proc/{id}/stat"))?;
        // The name in parentheses may contain spaces, so count from its end. The next field is field 3.
        let (head, rest) = stat.rsplit_once(')').context("no name")?;
        let fields: Vec<&str> = rest.split_whitespace().collect();
        let field = |number: usize| fields.get(number - 3).copied().context("too short");
        let ticks = |number: usize| -> Result<f64> { Ok(field(number)?.parse::<f64>()? / TICKS) };
        Ok(Self {
            name: head.split_once('(').context("no name")?.1.to_owned(),
            parent: field(4)?.parse()?,
            own: ticks(14)? + ticks(15)?,
            ended: ticks(16)? + ticks(17)?,
        })
    }
}
