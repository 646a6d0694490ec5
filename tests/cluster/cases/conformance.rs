//! Runs the simulator's API server conformance suite against the real API server.

use std::sync::Arc;

use anyhow::{Result, ensure};

use super::{Case, case};
use crate::harness::{Cluster, node_name};
use crate::sim::conformance::{Capabilities, run_all};

/// The minimum number of behaviors that must be tested.
const MIN_BEHAVIORS: usize = 110;

pub fn cases() -> Vec<Case> {
    vec![case("conformance::real_server", real_server)]
}

async fn real_server(cluster: Arc<Cluster>) -> Result<()> {
    cluster.namespace("conformance").await?;
    let capabilities = Capabilities {
        namespace: "conformance".to_owned(),
        node: Some(node_name(3)),
        pods: true,
        namespaces: true,
        definitions: true,
        // The real server forgets revisions only on a restart, which this case does not cover.
        compacted_revision: None,
    };
    let found = run_all(cluster.client(1).await?.kube(), &capabilities).await;
    let failed: Vec<String> = found
        .iter()
        .filter_map(|(name, result)| result.as_ref().err().map(|failure| format!("{name}: {failure:?}")))
        .collect();
    ensure!(failed.is_empty(), "{} of {} behaviors differ:\n{}", failed.len(), found.len(), failed.join("\n"));
    ensure!(found.len() >= MIN_BEHAVIORS, "only {} behaviors were tested", found.len());
    println!("figure conformance.behaviours {} behaviours", found.len());
    Ok(())
}
