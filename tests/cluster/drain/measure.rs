//! Measures one cell: alternates both sides, then prints medians and ratios.

use std::sync::Arc;

use anyhow::{Context, Result};

use super::cell::Cell;
use super::limit::{limit, median};
use super::profile::profile;
use super::sides::{Drained, Side, drain, service};
use super::workload::Workload;
use crate::harness::Cluster;

/// Drains the cell's pods with kubectl and maint in turn and prints the timings.
pub async fn cell(cluster: Arc<Cluster>, cell: Cell) -> Result<()> {
    let maint = service(&cluster).await?;
    let workload = Workload::create(&cluster, cell).await?;
    let (mut kubectl_drains, mut maint_drains) = (Vec::new(), Vec::new());
    for _ in 0..cell.rounds {
        for (side, all) in [(Side::Kubectl, &mut kubectl_drains), (Side::Maint, &mut maint_drains)] {
            let drained = drain(&cluster, &maint, &workload, side)
                .await
                .with_context(|| format!("{} by {side:?}", cell.name()))?;
            println!("\n{}", profile(cell, side, &drained));
            all.push(drained);
        }
    }
    figures(cell, &kubectl_drains, &maint_drains)
}

fn figures(cell: Cell, kubectl_drains: &[Drained], maint_drains: &[Drained]) -> Result<()> {
    let median_by = |all: &[Drained], value: fn(&Drained) -> f64| median_of(all.iter().map(value).collect());
    let (kubectl, maint) = (median_by(kubectl_drains, Drained::drain)?, median_by(maint_drains, Drained::drain)?);
    // Compare each drain with the limit computed from its own timeline.
    let (mut limits, mut steps, mut overlapped) = (Vec::new(), Vec::new(), Vec::new());
    for drained in maint_drains {
        let limit = limit(&drained.timeline, &cell.max_disruptions())?;
        limits.push(limit.steps);
        steps.push(drained.drain() / limit.steps);
        overlapped.push(drained.drain() / limit.overlapped);
    }
    let (steps, overlapped) = (median_of(steps)?, median_of(overlapped)?);
    let name = format!("drain.{}", cell.name());
    let figure = |what: &str, value: f64, unit: &str| println!("figure {name}.{what} {value:.2} {unit}");
    figure("kubectl", kubectl, "s");
    figure("maint", maint, "s");
    figure("limit", median_of(limits)?, "s");
    figure("ratio_kubectl", kubectl / maint, "times faster");
    figure("ratio_limit", steps, "times the limit");
    figure("ratio_overlapped_limit", overlapped, "times the limit");
    let from_start = |what: &str, until: fn(&Drained) -> f64| -> Result<f64> {
        let (kubectl, maint) = (median_by(kubectl_drains, until)?, median_by(maint_drains, until)?);
        figure(&format!("{what}_kubectl"), kubectl, "s");
        figure(&format!("{what}_maint"), maint, "s");
        figure(&format!("ratio_{what}"), kubectl / maint, "times faster");
        Ok(kubectl / maint)
    };
    from_start("empty", |pod| pod.gone - pod.started)?;
    let faster = from_start("whole", |pod| pod.free - pod.started)?;
    figure("run_maint", median_by(maint_drains, |pod| pod.ended - pod.started)?, "s");
    for (what, all) in [("requests_kubectl", kubectl_drains), ("requests", maint_drains)] {
        println!("figure {name}.{what} {:.0} requests", median_by(all, Drained::requests_while_draining)?);
    }
    for (what, all) in [("requests_whole_kubectl", kubectl_drains), ("requests_whole", maint_drains)] {
        println!("figure {name}.{what} {:.0} requests", median_by(all, Drained::requests)?);
    }
    let sent = median_by(maint_drains, Drained::requests_while_draining)?;
    for missed in cell.targets().missed(faster, overlapped, sent) {
        println!("target of {name} not reached: {missed}");
    }
    Ok(())
}

fn median_of(values: Vec<f64>) -> Result<f64> {
    median(values).context("no drain was measured")
}
