//! Devices: the extended resources and huge pages that a node offers and a pod requests.

use std::collections::{BTreeMap, BTreeSet};

use super::resources::parse_quantity;
use super::{Fields, Malformed};

const HUGE_PAGES: &str = "hugepages-";

/// One kind of device on a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Device {
    /// The resource name, such as `nvidia.com/gpu`.
    pub name: String,
    /// The amount in `status.capacity`.
    pub capacity: i64,
    /// The amount in `status.allocatable`.
    pub allocatable: i64,
}

impl Device {
    /// Whether the device plugin reports some as unhealthy. Huge pages have no health.
    pub fn is_unhealthy(&self) -> bool {
        self.allocatable < self.capacity && !self.name.starts_with(HUGE_PAGES)
    }
}

/// The devices of a node. The kubelet keeps a device that has disappeared in the list, with an amount of 0.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Devices(Box<[Device]>);

impl Devices {
    /// Reads a node's `status`. Every node lists all sizes of huge pages, so those without capacity are left out.
    pub(super) fn decode(status: &Fields<'_>) -> Result<Self, Malformed> {
        let (capacity, allocatable) = (amounts(status, "capacity")?, amounts(status, "allocatable")?);
        let names: BTreeSet<&str> = capacity.keys().chain(allocatable.keys()).copied().collect();
        let mut devices = Vec::new();
        for name in names {
            let allocatable = allocatable.get(name).copied().unwrap_or(0);
            let capacity = capacity.get(name).copied().unwrap_or(allocatable);
            if capacity > 0 || !name.starts_with(HUGE_PAGES) {
                devices.push(Device { name: name.to_owned(), capacity, allocatable });
            }
        }
        Ok(Self(devices.into()))
    }

    /// All listed devices, by name.
    pub fn listed(&self) -> impl Iterator<Item = &Device> {
        self.0.iter()
    }

    /// How many of a kind the node offers to pods.
    pub fn allocatable(&self, name: &str) -> i64 {
        self.listed().find(|device| device.name == name).map_or(0, |device| device.allocatable)
    }

    /// The amounts that the node offers to pods, by name.
    pub fn offered(&self) -> BTreeMap<String, i64> {
        let offered = self.listed().filter(|device| device.allocatable > 0);
        offered.map(|device| (device.name.clone(), device.allocatable)).collect()
    }
}

/// The names of the devices that a pod's `spec` requests. A limit implies an equal request.
pub(super) fn requested_by(spec: &Fields<'_>) -> Result<Box<[String]>, Malformed> {
    let mut names = BTreeSet::new();
    for container in spec.objects("initContainers")?.iter().chain(&spec.objects("containers")?) {
        let Some(resources) = container.optional_object("resources")? else { continue };
        let all = amounts(&resources, "requests")?.into_iter().chain(amounts(&resources, "limits")?);
        names.extend(all.filter(|(_, amount)| *amount > 0).map(|(name, _)| name.to_owned()));
    }
    Ok(names.into_iter().collect())
}

/// Follows `IsExtendedResourceName` and `IsHugePageResourceName` of core/v1.
fn is_device(name: &str) -> bool {
    name.starts_with(HUGE_PAGES) || (name.contains('/') && !name.contains("kubernetes.io/"))
}

/// The devices in a ResourceList.
fn amounts<'a>(parent: &Fields<'a>, key: &str) -> Result<BTreeMap<&'a str, i64>, Malformed> {
    let Some(list) = parent.optional_object(key)? else { return Ok(BTreeMap::new()) };
    let mut found = BTreeMap::new();
    for name in list.keys().filter(|name| is_device(name)) {
        let amount = list.optional_int_or_string(name)?.and_then(|text| parse_quantity(&text, 1.0));
        found.insert(name, i64::try_from(amount.unwrap_or(0)).unwrap_or(i64::MAX));
    }
    Ok(found)
}
