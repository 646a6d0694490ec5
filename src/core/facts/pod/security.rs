//! The controls of the Pod Security Standards that a pod violates, as `k8s.io/pod-security-admission` checks them.
//!
//! Ephemeral containers do not count, because a replacement has none.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use crate::facts::{Fields, Malformed, Shared};

/// The minor version that stands for `latest`.
const LATEST: u16 = u16::MAX - 1;
/// The end of a range of versions that includes [`LATEST`].
const NEVER: u16 = u16::MAX;

/// The capabilities that level `baseline` lets a container add.
#[rustfmt::skip]
const DEFAULT_CAPABILITIES: [&str; 13] = [
    "AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "SETFCAP",
    "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
];
/// The volume types of level `restricted`.
#[rustfmt::skip]
const RESTRICTED_VOLUMES: [&str; 9] = [
    "projected", "persistentVolumeClaim", "configMap", "secret", "emptyDir", "downwardAPI", "csi", "ephemeral", "image",
];

crate::api::names! {
    /// A level of the Pod Security Standards that restricts pods. Each level includes the previous one.
    SecurityLevel, "Pod Security level", {
        /// Prevents known privilege escalations.
        Baseline = "baseline",
        /// Also requires hardening.
        Restricted = "restricted",
    }
}

/// What a namespace enforces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SecurityPolicy {
    /// The level.
    pub level: SecurityLevel,
    /// The minor version of the standards. `None` is `latest`.
    pub version: Option<u16>,
}

/// A control that a pod violates at this level and above, from minor version `from` until before `until`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Violation {
    level: SecurityLevel,
    control: &'static str,
    from: u16,
    until: u16,
}

/// The controls that a pod violates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violations {
    found: Shared<Vec<Violation>>,
    /// Whether there may be more, because fields were removed from the pod. An API server always sets
    /// `spec.restartPolicy`, so a pod without it was trimmed.
    pub may_be_incomplete: bool,
}

impl Violations {
    /// The prefixes of the annotations that set an AppArmor or seccomp profile.
    pub const ANNOTATIONS: [&'static str; 3] = [
        "container.apparmor.security.beta.kubernetes.io/",
        "container.seccomp.security.alpha.kubernetes.io/",
        "seccomp.security.alpha.kubernetes.io/pod",
    ];

    /// Checks a pod's `metadata` and `spec`.
    /// Fails if a field has the wrong type.
    pub(super) fn decode(metadata: &Fields<'_>, spec: &Fields<'_>) -> Result<Self, Malformed> {
        let os = spec.object_or_empty("os")?.optional_str("name")?;
        let mut checker = Checker {
            found: BTreeSet::new(),
            linux_until: if os == Some("windows") { 25 } else { NEVER },
            host_users_until: if spec.optional_bool("hostUsers")? == Some(false) { 35 } else { NEVER },
        };
        checker.annotations(metadata)?;
        checker.pod(spec)?;
        Ok(Self {
            found: checker.found.into_iter().collect::<Vec<_>>().into(),
            may_be_incomplete: spec.optional_str("restartPolicy")?.is_none(),
        })
    }

    /// Whether the pod violates any of these controls of level `baseline`.
    pub fn has_any_at_baseline(&self, controls: &[&str]) -> bool {
        self.found.iter().any(|found| found.level == SecurityLevel::Baseline && controls.contains(&found.control))
    }

    /// The controls for which an API server of this minor version refuses the pod, those of `baseline` first.
    pub fn under(&self, policy: SecurityPolicy, server: Option<u16>) -> Vec<&'static str> {
        let version = policy.version.into_iter().chain(server).fold(LATEST, u16::min);
        let mut controls = Vec::new();
        for Violation { level, control, from, until } in self.found.iter().copied() {
            if level <= policy.level && (from..until).contains(&version) && !controls.contains(&control) {
                controls.push(control);
            }
        }
        controls
    }
}

/// Which required fields a security context sets. A container inherits them from its pod.
#[derive(Clone, Copy, Default)]
struct Hardening {
    non_root: bool,
    seccomp: bool,
}

struct Checker {
    found: BTreeSet<Violation>,
    /// The version from which the controls for Linux do not apply to this pod.
    linux_until: u16,
    /// The version from which this pod's user namespace relaxes the controls for users and `/proc`.
    host_users_until: u16,
}

impl Checker {
    fn baseline(&mut self, control: &'static str, from: u16, until: u16) {
        self.found.insert(Violation { level: SecurityLevel::Baseline, control, from, until });
    }

    fn restricted(&mut self, control: &'static str, from: u16, until: u16) {
        self.found.insert(Violation { level: SecurityLevel::Restricted, control, from, until });
    }

    fn annotations(&mut self, metadata: &Fields<'_>) -> Result<(), Malformed> {
        let [app_armor, seccomp @ ..] = Violations::ANNOTATIONS;
        for (key, profile) in metadata.string_map("annotations")? {
            if profile == "runtime/default" || profile.starts_with("localhost/") {
                continue;
            }
            if key.starts_with(app_armor) && !profile.is_empty() {
                self.baseline("appArmorProfile", 0, NEVER);
            } else if seccomp.iter().any(|prefix| key.starts_with(prefix)) && profile != "docker/default" {
                self.baseline("seccompProfile", 0, 19);
            }
        }
        Ok(())
    }

    fn pod(&mut self, spec: &Fields<'_>) -> Result<(), Malformed> {
        for field in ["hostNetwork", "hostPID", "hostIPC"] {
            if spec.optional_bool(field)? == Some(true) {
                self.baseline(field, 0, NEVER);
            }
        }
        for volume in spec.objects("volumes")? {
            if volume.optional_object("hostPath")?.is_some() {
                self.baseline("hostPath", 0, NEVER);
            } else if !volume.has_any_object(&RESTRICTED_VOLUMES)? {
                self.restricted("volume types", 0, NEVER);
            }
        }
        let mut inherited = Hardening::default();
        if let Some(context) = spec.optional_object("securityContext")? {
            inherited = self.context(&context)?;
            for sysctl in context.objects("sysctls")? {
                self.baseline("sysctls", 0, sysctl_allowed_from(sysctl.optional_str("name")?.unwrap_or_default()));
            }
        }
        for container in spec.objects("initContainers")?.iter().chain(&spec.objects("containers")?) {
            self.host_access(container)?;
            self.container(container.optional_object("securityContext")?.as_ref(), inherited)?;
        }
        Ok(())
    }

    /// Checks the fields that the security contexts of pods and containers share.
    fn context(&mut self, context: &Fields<'_>) -> Result<Hardening, Malformed> {
        let profile = |key: &str| context.object_or_empty(key)?.optional_str("type");
        if profile("appArmorProfile")?.is_some_and(is_unconfined) {
            self.baseline("appArmorProfile", 0, NEVER);
        }
        let seccomp = profile("seccompProfile")?;
        if seccomp.is_some_and(is_unconfined) {
            self.baseline("seccompProfile", 19, NEVER);
        }
        if let Some(options) = context.optional_object("seLinuxOptions")? {
            let text = |key: &str| options.optional_str(key).map(Option::unwrap_or_default);
            let allowed_from = match (text("type")?, text("user")?, text("role")?) {
                ("" | "container_t" | "container_init_t" | "container_kvm_t", "", "") => 0,
                ("container_engine_t", "", "") => 31,
                _ => NEVER,
            };
            self.baseline("seLinuxOptions", 0, allowed_from);
        }
        if let Some(options) = context.optional_object("windowsOptions")?
            && options.optional_bool("hostProcess")? == Some(true)
        {
            self.baseline("hostProcess", 0, NEVER);
        }
        if context.optional_i64("runAsUser")? == Some(0) {
            self.restricted("runAsUser", 23, self.host_users_until);
        }
        let non_root = context.optional_bool("runAsNonRoot")?;
        if non_root == Some(false) {
            self.restricted("runAsNonRoot", 0, self.host_users_until);
        }
        Ok(Hardening { non_root: non_root.is_some(), seccomp: seccomp.is_some() })
    }

    fn container(&mut self, context: Option<&Fields<'_>>, inherited: Hardening) -> Result<(), Malformed> {
        let (mut own, mut escalates, mut added, mut dropped) = (Hardening::default(), true, Vec::new(), Vec::new());
        if let Some(context) = context {
            own = self.context(context)?;
            escalates = context.optional_bool("allowPrivilegeEscalation")?.unwrap_or(true);
            if context.optional_bool("privileged")? == Some(true) {
                self.baseline("privileged", 0, NEVER);
            }
            if context.optional_str("procMount")?.is_some_and(|kind| kind != "Default") {
                self.baseline("procMount", 0, self.host_users_until);
                self.restricted("procMount", 0, NEVER);
            }
            if let Some(capabilities) = context.optional_object("capabilities")? {
                (added, dropped) = (capabilities.strings("add")?, capabilities.strings("drop")?);
            }
        }
        if added.iter().any(|name| !DEFAULT_CAPABILITIES.contains(&name.as_str())) {
            self.baseline("capabilities", 0, NEVER);
        }
        if added.iter().any(|name| name != "NET_BIND_SERVICE") || dropped.iter().all(|name| name != "ALL") {
            self.restricted("capabilities", 22, self.linux_until);
        }
        if escalates {
            self.restricted("allowPrivilegeEscalation", 8, self.linux_until);
        }
        if !own.non_root && !inherited.non_root {
            self.restricted("runAsNonRoot", 0, self.host_users_until);
        }
        if !own.seccomp && !inherited.seccomp {
            self.restricted("seccompProfile", 19, self.linux_until);
        }
        Ok(())
    }

    /// Checks a container's ports, probes and lifecycle hooks.
    fn host_access(&mut self, container: &Fields<'_>) -> Result<(), Malformed> {
        for port in container.objects("ports")? {
            if port.optional_i64("hostPort")?.is_some_and(|port| port != 0) {
                self.baseline("hostPort", 0, NEVER);
            }
        }
        let mut handlers = Vec::new();
        for probe in ["livenessProbe", "readinessProbe", "startupProbe"] {
            handlers.extend(container.optional_object(probe)?);
        }
        if let Some(lifecycle) = container.optional_object("lifecycle")? {
            handlers.extend(lifecycle.optional_object("postStart")?);
            handlers.extend(lifecycle.optional_object("preStop")?);
        }
        for handler in handlers {
            for action in handler.optional_object("httpGet")?.into_iter().chain(handler.optional_object("tcpSocket")?) {
                if action.optional_str("host")?.is_some_and(|host| !host.is_empty()) {
                    self.baseline("probe or lifecycle host", 34, NEVER);
                }
            }
        }
        Ok(())
    }
}

/// Whether a seccomp or AppArmor profile of this type leaves the container unconfined.
fn is_unconfined(kind: &str) -> bool {
    !matches!(kind, "RuntimeDefault" | "Localhost")
}

/// The minor version from which the standards allow a sysctl.
fn sysctl_allowed_from(name: &str) -> u16 {
    match name.strip_prefix("net.ipv4.") {
        None if name == "kernel.shm_rmid_forced" => 0,
        Some("ip_local_port_range" | "tcp_syncookies" | "ping_group_range" | "ip_unprivileged_port_start") => 0,
        Some("ip_local_reserved_ports") => 27,
        Some("tcp_keepalive_time" | "tcp_fin_timeout" | "tcp_keepalive_intvl" | "tcp_keepalive_probes") => 29,
        Some("tcp_rmem" | "tcp_wmem") => 32,
        Some("tcp_slow_start_after_idle" | "tcp_notsent_lowat") => 37,
        _ => NEVER,
    }
}
