//! Which pods wait for a surge, and when a pinned pod leaves.

use super::*;

impl World {
    fn add(&mut self, name: &str, spec: Value) -> &mut Value {
        let mut pod = pod_document(name, json!({"metadata": {"labels": {"app": name}}, "spec": spec}));
        pod["metadata"]["ownerReferences"][0]["name"] = json!(name);
        self.cluster.pods.push(pod);
        self.cluster.pods.last_mut().expect("a pod")
    }

    fn add_pinned(&mut self, name: &str) -> &mut Value {
        self.add(name, json!({"nodeSelector": {"kubernetes.io/hostname": NODE}}))
    }

    fn add_dns(&mut self) {
        self.add("dns", json!({"priorityClassName": "system-cluster-critical"}));
    }

    fn add_storage(&mut self) {
        self.add("storage", json!({}))["metadata"]["labels"]["longhorn.io/component"] = json!("instance-manager");
    }

    fn order(&mut self, app: &str, order: i32) {
        self.settings = settings(&format!("[[drain.rules]]\nname = 'r'\npods = 'app={app}'\norder = {order}"));
    }

    fn end_surge(&mut self) {
        self.cluster.pods.remove(0);
    }

    /// Replaces the surge with a pod whose budget waits for another replica.
    fn exhaust_budget(&mut self) -> &mut Value {
        self.end_surge();
        self.add("web", json!({}));
        self.cluster.budgets = vec![budget_document("web", status(0, 1, 1, 2))];
        &mut self.cluster.budgets[0]
    }
}

#[test]
fn pinned_pod_leaves_last_and_dns_does_not_wait_for_a_surge() {
    #[rustfmt::skip]
    let rows: &[(&str, Change, &[&str])] = &[
        ("the surge waits", |_| {}, &[]),
        ("it serves", |w| w.replace("7d"), &["a"]),
        ("it is over", World::end_surge, &["pinned"]),
        ("DNS passes it", World::add_dns, &["dns"]),
        ("but not against a rule", |w| { w.cluster.pods.pop(); w.add_dns(); w.order("dns", 1); }, &[]),
        ("storage does not", |w| { w.cluster.pods.pop(); w.add_storage(); }, &[]),
        ("after DNS", |w| { w.end_surge(); w.add_dns(); }, &["dns"]),
        ("before storage", |w| { w.end_surge(); w.add_storage(); }, &["pinned"]),
        ("first by a rule", |w| w.order("pinned", -1), &["pinned"]),
        ("the surge is last by a rule", |w| w.order("web", 1), &["pinned"]),
        ("it returns at once", |w| w.cluster.pods[1]["spec"]["tolerations"] = json!([{"operator": "Exists"}]), &["pinned"]),
        ("after a budget", |w| { w.exhaust_budget(); }, &[]),
        ("not that of an operator", |w| w.exhaust_budget()["metadata"]["ownerReferences"] = json!([{"kind": "Db", "name": "db"}]), &["pinned"]),
        ("beside another", |w| { w.end_surge(); w.add_pinned("z")["metadata"]["deletionTimestamp"] = json!(now().to_string()); }, &["pinned"]),
        ("before its database", |w| { w.end_surge(); w.add_pinned("db")["metadata"]["labels"]["cnpg.io/cluster"] = json!("db"); }, &["pinned"]),
        ("before its volume's server", |w| {
            w.end_surge();
            w.pod(json!({"spec": {"volumes": [{"nfs": {"server": "10.0.0.9"}}]}}));
            w.add("nfs", json!({}))["status"]["podIP"] = json!("10.0.0.9");
        }, &["pinned"]),
        ("with a pod that needs its disk", |w| {
            w.end_surge();
            w.volume(json!({"accessModes": ["ReadWriteOnce"]}));
            w.add("z", json!({"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}));
        }, &["pinned", "z"]),
    ];
    for (row, change, expected) in rows {
        let mut world = World::new(World::release);
        world.others = Some(Vec::new());
        world.add_pinned("pinned");
        change(&mut world);
        let history = EvictionHistory::default();
        let step = with_view(&world.facts(), &world.settings, now(), |view| next_step(view, &history, now()));
        let sent: Vec<&str> = step.send.iter().map(|eviction| eviction.name.as_str()).collect();
        assert_eq!(sent, *expected, "{row}: {}", world.step());
    }
}
