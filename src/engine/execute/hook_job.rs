//! The Job of a hook. What it runs comes from the service's configuration, and the run only adds variables.

use maint_core::api::names;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::config::Settings;
use maint_core::run::HookAttempt;
use serde_json::{Value, json};

/// Seconds between the attempt's timeout and the Job's own deadline, which stops it if maint cannot.
const SPARE_SECONDS: i64 = 30;
/// How long a finished Job and its log are retained.
const TTL_SECONDS: i64 = 86_400;
/// The taints of dedicated servers, which maint's Deployment tolerates too. Unlike the pods that maint binds to a node,
/// a Job is scheduled, so it must not tolerate a cordon or a node that is down.
const SERVER_TAINTS: [&str; 3] = [names::LABEL_CONTROL_PLANE, names::LABEL_ETCD, "CriticalAddonsOnly"];

/// The kubelet expands `$(NAME)` in commands and variables, and reduces `$$` to `$`.
fn literal(text: &str) -> String {
    text.replace('$', "$$")
}

/// Builds the Job, if the step is configured as one. It has no owner, because deleting the Maintenance must not stop a
/// post-hook.
pub(super) fn manifest(settings: &Settings, maintenance: &Maintenance, attempt: &HookAttempt) -> Option<Value> {
    let hook = settings.hook(&attempt.hook)?;
    let job = hook.step(attempt.stage)?.job.as_ref()?;
    let node = maintenance.spec.node_name.as_str();
    let own = [
        ("MAINT_NODE", node),
        ("MAINT_RUN", maintenance.metadata.name.as_deref().unwrap_or_default()),
        ("MAINT_SCOPE", maintenance.spec.scope.as_str()),
        ("MAINT_HOOK", hook.name.as_str()),
        ("MAINT_STEP", attempt.stage.as_str()),
        ("MAINT_RESULT", attempt.result),
    ];
    let variables = job.env.iter().map(|(name, value)| (name.as_str(), value.as_str())).chain(own);
    let env: Vec<Value> = variables.map(|(name, value)| json!({"name": name, "value": literal(value)})).collect();
    let env_from: Vec<Value> = job.env_from_secrets.iter().map(|name| json!({"secretRef": {"name": name}})).collect();
    let (mut volumes, mut mounts) = (Vec::new(), Vec::new());
    for (index, (secret, directory)) in job.mount_secrets.iter().enumerate() {
        let name = format!("secret-{index}");
        volumes.push(json!({"name": name, "secret": {"secretName": secret}}));
        mounts.push(json!({"name": name, "mountPath": directory, "readOnly": true}));
    }
    let command: Vec<String> = job.command.iter().map(|word| literal(word)).collect();
    let labels = json!({
        "app.kubernetes.io/managed-by": "maint",
        "app.kubernetes.io/name": "maint-hook",
        "maint.dev/hook": hook.name,
        "maint.dev/hook-step": attempt.stage,
        "maint.dev/maintenance": maintenance.metadata.uid,
    });
    // The target is schedulable again when a post-hook starts, but it may be unverified or about to go down.
    let elsewhere = json!({"matchFields": [{"key": "metadata.name", "operator": "NotIn", "values": [node]}]});
    let tolerations = SERVER_TAINTS.map(|key| json!({"key": key, "operator": "Exists"}));
    let pod = json!({
        "restartPolicy": "Never",
        "serviceAccountName": job.service_account,
        "automountServiceAccountToken": job.service_account.is_some(),
        "enableServiceLinks": false,
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [elsewhere]}}},
        "tolerations": tolerations,
        "volumes": volumes,
        "containers": [{
            "name": "hook", "image": job.image, "command": command, "env": env, "envFrom": env_from,
            "volumeMounts": mounts, "securityContext": {"allowPrivilegeEscalation": false},
        }],
    });
    Some(json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": attempt.id, "namespace": names::HOOKS, "labels": labels},
        "spec": {
            "backoffLimit": 0,
            "activeDeadlineSeconds": hook.timeout_seconds + SPARE_SECONDS,
            "ttlSecondsAfterFinished": TTL_SECONDS,
            "template": {"metadata": {"labels": labels}, "spec": pod},
        },
    }))
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::batch::v1::Job;
    use maint_core::api::v1alpha1::{HookStage, MaintenanceSpec};

    use super::*;

    #[test]
    fn the_node_reaches_the_job_only_as_a_variable() {
        let text = "[[hooks]]\nname = 'ceph'\npre.http.url_env = 'U'\n[hooks.post.job]\nimage = 'i'\n\
            command = ['sh', '-c', 'echo $(MAINT_NODE) $$']\nenv.A = '$(MAINT_NODE)'\nenv_from_secrets = ['e']\n\
            mount_secrets.conf = '/etc/ceph'";
        let settings = Settings::parse(text, "f").expect("settings");
        let spec = MaintenanceSpec { node_name: "n1".into(), reason: "untrusted".into(), ..MaintenanceSpec::default() };
        let mut maintenance = Maintenance::new("n1-a", spec);
        maintenance.metadata.uid = Some("u".into());
        let (id, deadline) = ("ceph-post-1".to_owned(), jiff::Timestamp::UNIX_EPOCH);
        let post = HookAttempt { hook: "ceph".into(), stage: HookStage::Post, id, result: "verified", deadline };
        let built = manifest(&settings, &maintenance, &post).expect("a Job");
        assert!(!built.to_string().contains("untrusted"));
        // The typed Job drops every key that the API does not have.
        let job = json!(serde_json::from_value::<Job>(built).expect("a valid Job"));
        let pod = &job["spec"]["template"]["spec"];
        let container = &pod["containers"][0];
        assert_eq!(container["command"], json!(["sh", "-c", "echo $$(MAINT_NODE) $$$$"]));
        assert_eq!(container["env"][0], json!({"name": "A", "value": "$$(MAINT_NODE)"}));
        assert_eq!(container["env"][1], json!({"name": "MAINT_NODE", "value": "n1"}));
        assert_eq!(container["envFrom"][0]["secretRef"]["name"], "e");
        assert_eq!(container["volumeMounts"][0]["name"], pod["volumes"][0]["name"]);
        let terms = &pod["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
        assert_eq!(terms["nodeSelectorTerms"][0]["matchFields"][0]["values"], json!(["n1"]));
        // The taints of RKE2's servers have the effect NoExecute, so the tolerations name no effect.
        let taints = ["node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/etcd", "CriticalAddonsOnly"];
        assert_eq!(pod["tolerations"], json!(taints.map(|key| json!({"key": key, "operator": "Exists"}))));
        assert_eq!(pod["automountServiceAccountToken"], false);
        assert_eq!((&job["spec"]["backoffLimit"], &job["spec"]["activeDeadlineSeconds"]), (&json!(0), &json!(330)));

        assert_eq!(manifest(&settings, &maintenance, &HookAttempt { stage: HookStage::Pre, ..post.clone() }), None);
        assert_eq!(manifest(&settings, &maintenance, &HookAttempt { hook: "other".into(), ..post }), None);
    }
}
