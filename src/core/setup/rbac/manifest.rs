//! Renders the RBAC table as YAML, with one role and binding for each account and scope.

use super::{Account, DeployComponent, Permission, RbacScope, RuleTarget, permissions};

const HEAD: &str =
    "# Generated from src/core/setup/rbac.rs by `MAINT_BLESS=1 cargo test --test it deploy`. Do not edit.\n";
const RBAC: &str = "rbac.authorization.k8s.io";

/// Renders the roles and bindings of one component.
pub(super) fn text(component: DeployComponent) -> String {
    let grants: Vec<Permission> =
        permissions().into_iter().filter(|permission| permission.component == component).collect();
    let mut text = HEAD.to_owned();
    for account in Account::ALL {
        let of_account = || grants.iter().filter(|permission| permission.account == *account);
        let mut scopes: Vec<RbacScope> = of_account().map(|permission| permission.scope).collect();
        scopes.sort_unstable();
        scopes.dedup();
        // The base already has roles with the account's name there.
        let name = match component {
            DeployComponent::Surge => "maint-surge",
            DeployComponent::ProbeToken => "maint-probe-token",
            _ => account.name(),
        };
        for scope in scopes {
            let of_place: Vec<&Permission> = of_account().filter(|permission| permission.scope == scope).collect();
            text.push_str(&role(name, scope, &of_place));
            if account.is_service_account() {
                text.push_str(&binding(name, *account, scope));
            }
        }
    }
    text
}

fn head(kind: &str, name: &str, scope: RbacScope) -> String {
    let (prefix, namespace) = match scope {
        RbacScope::Cluster => ("Cluster", String::new()),
        RbacScope::Namespace(namespace) => ("", format!("  namespace: {namespace}\n")),
    };
    format!(
        "---\napiVersion: {RBAC}/v1\nkind: {prefix}{kind}\nmetadata:\n  name: {name}\n{namespace}  labels:\n    \
         app.kubernetes.io/part-of: maint\n"
    )
}

fn role(name: &str, scope: RbacScope, permissions: &[&Permission]) -> String {
    let mut text = head("Role", name, scope);
    text.push_str("rules:\n");
    let mut last_comment = "";
    let mut done: Vec<&Permission> = Vec::new();
    for permission in permissions {
        if done.contains(permission) {
            continue;
        }
        let alike: Vec<&Permission> =
            permissions.iter().copied().filter(|other| can_merge(permission, other)).collect();
        // Consecutive rules with the same reason share one comment.
        if last_comment != permission.why {
            text.push_str(&format_comment(permission.why));
            last_comment = permission.why;
        }
        text.push_str(&rule(&alike));
        done.extend(alike);
    }
    text
}

fn format_comment(why: &str) -> String {
    format!("  # {why}\n")
}

/// Whether two permissions can be merged into one rule.
fn can_merge(first: &Permission, other: &Permission) -> bool {
    let same_kind = match (first.target, other.target) {
        (
            RuleTarget::Resource { group, names, .. },
            RuleTarget::Resource { group: other_group, names: other_names, .. },
        ) => group == other_group && names == other_names,
        (first, other) => first == other,
    };
    same_kind && first.verbs == other.verbs && first.why == other.why
}

fn rule(alike: &[&Permission]) -> String {
    let Some(first) = alike.first() else { return String::new() };
    let verbs = first.verbs.join(", ");
    match first.target {
        RuleTarget::Path(path) => format!("  - nonResourceURLs: [{path}]\n    verbs: [{verbs}]\n"),
        RuleTarget::Resource { group, names, .. } => {
            let resources: Vec<&str> = alike
                .iter()
                .filter_map(|permission| match permission.target {
                    RuleTarget::Resource { resource, .. } => Some(resource),
                    RuleTarget::Path(_) => None,
                })
                .collect();
            let group = if group.is_empty() { "\"\"" } else { group };
            let names =
                if names.is_empty() { String::new() } else { format!("    resourceNames: [{}]\n", names.join(", ")) };
            format!(
                "  - apiGroups: [{group}]\n    resources: [{}]\n{names}    verbs: [{verbs}]\n",
                resources.join(", ")
            )
        }
    }
}

fn binding(name: &str, account: Account, scope: RbacScope) -> String {
    let kind = match scope {
        RbacScope::Cluster => "ClusterRole",
        RbacScope::Namespace(_) => "Role",
    };
    let account = account.name();
    format!(
        "{}roleRef:\n  apiGroup: {RBAC}\n  kind: {kind}\n  name: {name}\nsubjects:\n  - kind: ServiceAccount\n    name: \
         {account}\n    namespace: {}\n",
        head("RoleBinding", name, scope),
        super::OWN
    )
}
