//! The names in maint's records, under the CRDs' validation rules and the admission policy for usernames.

use std::sync::Arc;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::deploy::{install, user_with_role};
use super::run::NODE;
use super::{Case, case};
use crate::harness::client::{ApiResponse, Client, Patch};
use crate::harness::maint::{MAINTENANCES, Maint, REPORTS};
use crate::harness::{Cluster, wait};

const CONTROL: &str = "/api/v1/namespaces/maint/configmaps/maint-control";
const EARLIER: &str = "2020-01-01T00:00:00Z";
/// The results of a write: part of the message that refuses it, or none.
const ALLOWED: &str = "";
const FORGED: &str = "must be your own";
const EDITED: &str = "is immutable";

pub fn cases() -> Vec<Case> {
    vec![case("authors::names_are_real", names_are_real)]
}

fn expect(response: &ApiResponse, refusal: &str, body: &Value) -> Result<()> {
    let is_expected =
        if refusal == ALLOWED { response.status.is_success() } else { response.message().contains(refusal) };
    ensure!(is_expected, "{body}: expected `{refusal}`, got {} {}", response.status, response.message());
    Ok(())
}

async fn patches(client: &Client, path: &str, rows: &[(Value, &str)]) -> Result<()> {
    for (patch, refusal) in rows {
        expect(&client.try_patch(Patch::Merge, path, patch).await?, refusal, patch)?;
    }
    Ok(())
}

fn command(username: &str, at: &str) -> Value {
    json!({"by": username, "at": at, "verified": {"username": username, "at": at}})
}

fn request(name: &str, username: &str) -> Value {
    json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance", "metadata": {"name": name},
        "spec": {"nodeName": NODE, "scope": "reboot", "action": "external", "trigger": "manual",
            "requestedBy": "anna", "requestedByUsername": username},
    })
}

/// An operator uses the command line. The administrator then tries to change what it recorded.
async fn names_are_real(cluster: Arc<Cluster>) -> Result<()> {
    install(&cluster).await?;
    let maint = Maint::from_manifests(&cluster).await?;
    let kubeconfig = user_with_role(&cluster, "maint-operator").await?;
    let (operator, admin) = (Client::new(&kubeconfig, "an-operator").await?, cluster.admin(1, "kubectl").await?);
    let review = operator.create("/apis/authentication.k8s.io/v1/selfsubjectreviews", &json!({})).await?;
    let user = review["status"]["userInfo"]["username"].as_str().unwrap_or_default();
    wait::until(wait::SHORT, "the bindings and the policy", || async {
        operator.list("/api/v1/namespaces/maint/configmaps").await?;
        let forged = request("forged", "anna");
        expect(&operator.post(&format!("{MAINTENANCES}?dryRun=All"), &forged).await?, FORGED, &forged).map(Some)
    })
    .await?;

    let reboot = ["reboot", NODE, "--action", "external", "--yes", "--detach", "--override", "coredns-spread=a case"];
    maint.cli_as(&kubeconfig, 1, &reboot, 0).await?;
    let name = maint.only_run().await?;
    maint.cli_as(&kubeconfig, 1, &["cancel", &name, "--as", "anna"], 0).await?;
    let spec = maint.get_run(&name).await?["spec"].clone();
    let names = [&spec["requestedBy"], &spec["requestedByUsername"], &spec["cancel"]["verified"]["username"]];
    ensure!(names == [user; 3] && spec["overrides"][0]["by"] == user && spec["cancel"]["by"] == "anna", "{spec}");
    let shown = maint.cli(1, &["show", &name], 0).await?;
    ensure!(
        shown.contains(&format!("requested by {user}\n")) && shown.contains(&format!("{user} (as anna)")),
        "{shown}"
    );

    edits_of_a_run(&admin, &format!("{MAINTENANCES}/{name}"), user, &spec["cancel"]["at"]).await?;
    let shown = maint.cli(1, &["show", &name], 0).await?;
    ensure!(shown.contains("ben@desk (self-reported name)") && !shown.contains("(as "), "{shown}");

    maint.cli_as(&kubeconfig, 1, &["halt", "--reason", r#"a "username": \u0075":"#], 0).await?;
    maint.cli_as(&kubeconfig, 1, &["hold", NODE, "--reason", "a disk", "--as", "anna"], 0).await?;
    let shown = maint.cli(1, &["status"], 3).await?;
    ensure!(shown.contains(&format!("HALTED by {user}: ")) && shown.contains(&format!("{user} (as anna)")), "{shown}");
    edits_of_documents(&admin, user).await?;
    edits_of_a_report(&admin, user).await?;

    let mut restored = request("restored", "anna");
    expect(&admin.post(MAINTENANCES, &restored).await?, FORGED, &restored)?;
    restored["metadata"]["labels"] = json!({"maint.dev/restored": "true"});
    expect(&operator.post(MAINTENANCES, &restored).await?, FORGED, &restored)?;
    expect(&admin.post(MAINTENANCES, &restored).await?, ALLOWED, &restored)?;

    // A record of an earlier release has no username, and cannot get one.
    maint.create_run("released", NODE, "reboot", "external", json!({})).await?;
    let rows = [
        (json!({"spec": {"requestedByUsername": "admin"}}), EDITED),
        (json!({"spec": {"overrides": [{"gate": "coredns-spread", "reason": "r", "by": "a"}]}}), EDITED),
        (json!({"spec": {"reason": "another", "cancel": {"by": "ben@desk", "at": EARLIER}}}), ALLOWED),
    ];
    patches(&admin, &format!("{MAINTENANCES}/released"), &rows).await?;
    maint.cli_as(&kubeconfig, 1, &["cancel", "released"], 0).await.map(drop)
}

/// `user` requested the run, and cancelled it `at` this time.
async fn edits_of_a_run(admin: &Client, path: &str, user: &str, at: &Value) -> Result<()> {
    let rows = [
        (json!({"requestedBy": "ben"}), EDITED),
        (json!({"requestedByUsername": "admin"}), EDITED),
        (json!({"requestedByUsername": null}), EDITED),
        (json!({"overrides": null}), EDITED),
        (json!({"roll": {"id": "a", "position": 1, "size": 1}}), EDITED),
        (json!({"overrides": [{"gate": "coredns-spread", "reason": "a case", "by": "ben"}]}), EDITED),
        (json!({"cancel": {"by": "ben"}}), EDITED),
        (json!({"cancel": {"verified": null}}), EDITED),
        (json!({"reason": "another"}), FORGED),
        (json!({"cancel": {"accept": true}}), FORGED),
        (json!({"cancel": command(user, EARLIER)}), FORGED),
        (json!({"approved": command(user, EARLIER)}), FORGED),
        (json!({"resume": command(user, EARLIER)}), FORGED),
        (json!({"claimed": command(user, EARLIER)}), FORGED),
        (json!({"actionDone": command(user, EARLIER)}), FORGED),
        (json!({"approved": command("admin", EARLIER)}), ALLOWED),
        // The patch of an earlier command line. The command that it replaces cannot be brought back.
        (json!({"cancel": {"by": "ben@desk", "at": EARLIER}}), ALLOWED),
        (json!({"cancel": {"by": "anna", "at": at}}), FORGED),
        (json!({"supersededBy": "another"}), ALLOWED),
    ];
    patches(admin, path, &rows.map(|(spec, refusal)| (json!({"spec": spec}), refusal))).await
}

async fn edits_of_documents(admin: &Client, user: &str) -> Result<()> {
    let documents = [
        (format!(r#""username":"{user}""#), FORGED),
        (format!(r#""username" : "{user}""#), FORGED),
        (format!(r#""user\u006eame":"{user}""#), FORGED),
        (format!(r#""username":"admin","username":"{user}""#), FORGED),
        (r#""username":"admin""#.to_owned(), ALLOWED),
        (r#""until":null"#.to_owned(), ALLOWED),
    ];
    let node = format!("/api/v1/nodes/{NODE}");
    let label = [(json!({"metadata": {"labels": {"example.com/other": "change"}}}), ALLOWED)];
    patches(admin, &format!("{node}?dryRun=All"), &label).await?;
    patches(admin, &format!("{CONTROL}?dryRun=All"), &label).await?;
    for (entry, refusal) in documents {
        let text = format!(r#"{{"by":"anna","reason":"r","since":"{EARLIER}",{entry}}}"#);
        let hold = [(json!({"metadata": {"annotations": {"maint.dev/hold": text}}}), refusal)];
        patches(admin, &node, &hold).await?;
        patches(admin, &format!("{node}/status"), &hold).await?;
        let keys = ["halt", "unhalt", "breaker-reset", "notify-test"];
        patches(admin, CONTROL, &keys.map(|key| (json!({"data": {key: text}}), refusal))).await?;
    }
    Ok(())
}

async fn edits_of_a_report(admin: &Client, user: &str) -> Result<()> {
    let report = json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "MaintenanceReport", "metadata": {"name": "checked"},
        "spec": {"kind": "post-check"},
    });
    admin.create(REPORTS, &report).await?;
    let rows = [(command(user, EARLIER), FORGED), (command("admin", EARLIER), ALLOWED), (json!({"by": "ben"}), EDITED)];
    let rows = rows.map(|(mut accepted, refusal)| {
        (accepted["reason"], accepted["round"]) = (json!("a case"), json!(1));
        (json!({"spec": {"accepted": accepted}}), refusal)
    });
    patches(admin, &format!("{REPORTS}/checked"), &rows).await
}
