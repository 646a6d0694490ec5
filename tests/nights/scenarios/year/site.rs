//! The clusters of the year, and maint's settings for them.

use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::names::ANNOTATION_REBOOT_REQUESTED;
use maint_core::config::Settings;
use serde_json::json;

use super::calendar::{self, NIGHTLY, PATCH_DAY, SUNDAY_ACROSS_THE_GAP, SUNDAY_IN_THE_GAP, Window};
use crate::apiserver::http::Inner;
use crate::apiserver::{ObjectKey, object};
use crate::cluster::longhorn::{self, Longhorn, Volume};
use crate::cluster::{HostFault, World, fixture};
use crate::random::Random;
use crate::scenarios::{Plan, Setup, Simulation, defaults, kured, round};

/// Each node with its zone. The first three are the servers.
const NODES: [(&str, &str); 9] = [
    ("n1", "a"),
    ("n2", "b"),
    ("n3", "c"),
    ("n4", "a"),
    ("n5", "a"),
    ("n6", "a"),
    ("n7", "b"),
    ("n8", "b"),
    ("n9", "c"),
];
const SERVERS: usize = 3;
/// `max_uptime` in days.
pub(super) const MAX_UPTIME_DAYS: u32 = 45;
/// How long the cluster runs before the replicas start.
pub(super) const WARM_UP: Duration = Duration::from_secs(20);

/// The settings of the first two clusters. Polling and leader election have their defaults.
const SHARED: &str = r#"mode = "auto"
expected_duration_seconds = 600
breaker = { max_failed_runs = 2 }
retention = { days = 60 }

[run]
drain_timeout_seconds = 90
sweeps = 2
sweep_interval_seconds = 10
settle_for_seconds = 10"#;
const THREE: &str = r#"max_nodes_per_window = 2
kured = { sentinel = { image = "sim@sha256:00" } }"#;
const NINE: &str = r#"action = { pod = { enabled = true, image = "sim@sha256:00" } }
pools = [
    { name = "servers", selector = "node-role.kubernetes.io/control-plane", windows = ["patch-day"] },
    { name = "workers", max_unavailable = "40%", max_nodes_per_window = 5, soak_seconds = 60 },
]"#;
/// The settings of the home cluster. Only the times and the retention differ from a usual installation.
const HOME: &str = r#"mode = "auto"
image = "sim.invalid/maint:1"
expected_duration_seconds = 600
max_nodes_per_window = 3
action = { pod = { enabled = true, image = "sim@sha256:00" } }
drain = { pre_pull = true }
monitor = { post_check_timeout_seconds = 300 }
retention = { days = 21 }

[run]
drain_timeout_seconds = 300
return_timeout_seconds = 300
verify_timeout_seconds = 300
settle_timeout_seconds = 600
sweeps = 2
sweep_interval_seconds = 10
settle_for_seconds = 10"#;

/// A cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Site {
    /// Three servers that kured reboots.
    ThreeNodes,
    /// Three servers and six workers in three zones and two pools, which pods reboot.
    NineNodes,
    /// Three servers that pods reboot in nightly windows, and a user who does only what the messages ask.
    Home,
}

impl Site {
    /// The cluster of a seed.
    pub const fn of(seed: u64) -> Self {
        if seed.is_multiple_of(3) {
            Self::Home
        } else if seed.is_multiple_of(2) {
            Self::NineNodes
        } else {
            Self::ThreeNodes
        }
    }

    /// Its name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ThreeNodes => "three-nodes",
            Self::NineNodes => "nine-nodes",
            Self::Home => "home",
        }
    }

    const fn pick<T: Copy>(self, three: T, nine: T) -> T {
        match self {
            Self::ThreeNodes | Self::Home => three,
            Self::NineNodes => nine,
        }
    }

    pub(super) fn nodes(self) -> impl Iterator<Item = &'static str> {
        NODES.into_iter().take(self.pick(SERVERS, NODES.len())).map(|(name, _)| name)
    }

    /// The nodes that can cause trouble, which are those that may start in every window.
    pub(super) const fn suspects(self) -> &'static [&'static str] {
        self.pick::<&[&str]>(&["n1", "n2", "n3"], &["n4", "n5", "n6", "n7", "n8", "n9"])
    }

    pub(super) const fn windows(self) -> &'static [Window] {
        match self {
            Self::ThreeNodes => &[SUNDAY_IN_THE_GAP, PATCH_DAY],
            Self::NineNodes => &[SUNDAY_ACROSS_THE_GAP, PATCH_DAY],
            Self::Home => &[NIGHTLY],
        }
    }

    /// The nodes of each volume. n7 and n8 are in one zone, but must not go down together.
    const fn volumes(self) -> &'static [&'static [&'static str]] {
        self.pick::<&[&[&str]]>(&[&["n1", "n2", "n3"]], &[&["n7", "n8", "n9"]])
    }

    /// Parses the settings, as the service would.
    pub(super) fn settings(self) -> Result<Settings, String> {
        let window =
            |window: &Window| format!(r#"{{ name = "{}", {}, zone = "Europe/Berlin" }}"#, window.name, window.keys);
        let rest = if self == Self::Home {
            HOME.to_owned()
        } else {
            [calendar::BLACKOUTS, self.pick(THREE, NINE), SHARED].join("\n")
        };
        let text = [
            format!("windows = [{}]", self.windows().iter().map(window).collect::<Vec<_>>().join(", ")).as_str(),
            format!(r#"requests = {{ max_uptime = "{MAX_UPTIME_DAYS}d" }}"#).as_str(),
            rest.as_str(),
        ]
        .join("\n");
        Settings::parse(&text, self.name()).map_err(|errors| errors.to_string())
    }

    pub(super) fn setup(self, plan: &Plan, settings: Settings, begin: Timestamp) -> Setup<'static> {
        let seed = plan.seed;
        let mut setup = plan.setup(settings, move |inner, now| self.prepare(inner, seed, now));
        setup.world = Box::new(move |inner, now| {
            let volumes = self.volumes().iter().enumerate();
            let volumes = volumes.map(|(index, nodes)| (format!("data{index}"), Volume::on(nodes, now))).collect();
            let mut world = World::new(!seed.rotate_left(17), defaults::timing(), &inner.store, now);
            world.install(Longhorn::new(longhorn::Settings::default(), volumes), now);
            world
        });
        (setup.begin, setup.timing.warm_up) = (begin, WARM_UP);
        setup.replica_nodes = Some(self.pick(["n1", "n2"], ["n9", "n1"]));
        setup.kured = (self == Self::ThreeNodes).then(|| (kured::defaults::flags(), &[][..]));
        setup
    }

    fn prepare(self, inner: &mut Inner, seed: u64, now: Timestamp) {
        fixture::three_servers(inner, seed, now);
        fixture::register_longhorn(&mut inner.store, now);
        let (mut objects, mut random) = (defaults::controllers(now).to_vec(), Random::new(!seed));
        for (index, name) in self.nodes().enumerate().skip(SERVERS) {
            objects.push(fixture::node(name, &format!("10.0.0.{}", index + 1), false, &random.uuid(), now));
        }
        objects.extend((0..self.volumes().len()).map(|index| round::user_of(&format!("data{index}"))));
        objects.extend((self == Self::ThreeNodes).then(|| kured::defaults::daemon_set(&kured::defaults::flags())));
        if self == Self::Home {
            objects.extend(self.nodes().map(|node| HostFault::SpareDisk.object(node)));
        }
        for object in objects {
            inner.store.seed(object, now);
        }
        for (name, zone) in NODES.into_iter().filter(|_| self == Self::NineNodes) {
            let key = ObjectKey::node(name);
            inner.store.edit(&key, |node| node["metadata"]["labels"]["topology.kubernetes.io/zone"] = json!(zone));
        }
    }
}

/// Makes a node request its reboot: with kured's sentinel, or else with the annotation.
pub(super) fn request_reboot(sim: &Simulation, node: &str) {
    if let Some(kureds) = &sim.kureds {
        return kureds.require(node, true);
    }
    sim.with(|_, inner, _| {
        inner.store.edit(&ObjectKey::node(node), |node| object::annotate(node, ANNOTATION_REBOOT_REQUESTED, "kernel"))
    });
}
