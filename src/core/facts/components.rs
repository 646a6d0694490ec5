//! Recognizes the pods that the cluster and maint depend on, as opposed to the user's applications.

use super::{DaemonSet, Facts, ImageName, Node, Pod, Service, ServiceName, Webhook, network, services_of_receivers};
use crate::config::Settings;

/// The ends of the names of the images with which the controller of a CSI driver attaches and provisions volumes.
const CSI_SIDECARS: [&str; 4] = ["csi-attacher", "csi-provisioner", "external-attacher", "external-provisioner"];
/// A part of the image name of the sidecar with which a CSI driver registers on a node.
const CSI_NODE_SIDECAR: &str = "node-driver-registrar";
/// Parts of the image names of MetalLB's speaker.
const SPEAKERS: [&str; 2] = ["metallb/speaker", "metallb-speaker"];
/// The label of the nodes from which MetalLB does not announce. kubeadm sets it on the control plane.
const NOT_FOR_LOAD_BALANCERS: &str = "node.kubernetes.io/exclude-from-external-load-balancers";
/// The flag with which the speaker ignores that label.
pub const IGNORE_EXCLUSION: &str = "--ignore-exclude-lb";
/// Parts of the image names of the network plugins' controllers that use the host network.
const NETWORK_OPERATORS: [&str; 3] = ["cilium/operator", "tigera/operator", "calico/typha"];
/// The namespace of Flux's controllers.
const FLUX_NAMESPACE: &str = "flux-system";
/// The values of the label `app.kubernetes.io/name` in the charts of ingress controllers.
#[rustfmt::skip]
const INGRESS_NAMES: [&str; 11] = [
    "traefik", "rke2-traefik", "ingress-nginx", "rke2-ingress-nginx", "nginx-ingress", "haproxy-ingress", "kubernetes-ingress",
    "contour", "kong", "caddy-ingress-controller", "istio-ingressgateway",
];
/// The ends of the names of their images.
#[rustfmt::skip]
const INGRESS_IMAGES: [&str; 6] = [
    "traefik", "ingress-nginx/controller", "nginx-ingress", "haproxy-ingress", "haproxytech/kubernetes-ingress",
    "projectcontour/contour",
];
/// The labels of the proxies that a controller of the Gateway API creates.
const GATEWAY_LABELS: [&str; 2] =
    ["gateway.networking.k8s.io/gateway-name", "gateway.envoyproxy.io/owning-gateway-name"];

/// Whether the image is that of kube-vip or of MetalLB's speaker.
pub fn announces_addresses(image: &str) -> bool {
    image.contains("kube-vip") || is_speaker(image)
}

fn is_speaker(image: &str) -> bool {
    SPEAKERS.iter().any(|name| image.contains(name))
}

/// The only node from which this DaemonSet announces, if it is MetalLB's speaker and the other Ready nodes are excluded.
pub fn only_announcing_node<'a>(set: &DaemonSet, facts: &'a Facts) -> Option<&'a str> {
    let speaker = set.containers.iter().find(|container| is_speaker(&container.image))?;
    if speaker.args.iter().any(|arg| matches!(arg.strip_prefix(IGNORE_EXCLUSION), Some("" | "=true"))) {
        return None;
    }
    let ready = facts.nodes.valid().filter(|node| node.is_ready());
    let (excluded, announcing): (Vec<&Node>, Vec<&Node>) =
        ready.partition(|node| node.metadata.labels.contains_key(NOT_FOR_LOAD_BALANCERS));
    match announcing.as_slice() {
        [only] if !excluded.is_empty() => Some(&only.metadata.name),
        _ => None,
    }
}

/// Whether the pod attaches or provisions the volumes of a CSI driver.
pub fn is_storage_controller(pod: &Pod) -> bool {
    runs_any_image(pod, &CSI_SIDECARS)
}

/// Whether the repository of one of the pod's images ends with one of these names.
fn runs_any_image(pod: &Pod, names: &[&str]) -> bool {
    let mut repositories = pod.node_content.all_images().map(|image| ImageName::parse(image).repository);
    repositories.any(|repository| names.iter().any(|name| repository.ends_with(name)))
}

fn is_network_controller(pod: &Pod) -> bool {
    let mut images = pod.node_content.all_images();
    images.any(|image| announces_addresses(image) || NETWORK_OPERATORS.iter().any(|name| image.contains(name)))
}

/// Whether the pod is a part of the cluster itself. Its clients find it through the API, on whichever node it runs. A system
/// priority class does not show that, since owners also give one to their important applications.
pub fn is_infrastructure(pod: &Pod, facts: &Facts, settings: &Settings) -> bool {
    let namespace = pod.metadata.namespace.as_str();
    let mut neighbors = facts.daemon_sets.valid().filter(|set| set.metadata.namespace == namespace);

    ["kube-system", &settings.coredns.namespace, &settings.longhorn.namespace].contains(&namespace)
        || is_storage_controller(pod)
        || pod.node_content.all_images().any(|image| image.contains(CSI_NODE_SIDECAR))
        || is_network_controller(pod)
        || neighbors.any(|set| network::plugin_of(set).is_some())
        || facts.fail_closed_webhooks().chain(facts.injectors()).any(|webhook| serves(pod, webhook, facts))
}

/// Whether the pod is a controller of Flux or Argo CD, which rebuilds its files from Git.
pub fn is_gitops_controller(pod: &Pod) -> bool {
    let part_of = pod.metadata.labels.get("app.kubernetes.io/part-of");
    let name = pod.metadata.labels.get("app.kubernetes.io/name");
    pod.metadata.namespace == FLUX_NAMESPACE
        || part_of.is_some_and(|system| system == "argocd")
        || name.is_some_and(|name| name.starts_with("argocd-"))
}

/// Whether the pod runs Alertmanager, which stores only its silences and which notifications it has sent.
pub fn is_alertmanager(pod: &Pod) -> bool {
    pod.node_content.all_images().any(|image| ImageName::parse(image).repository.ends_with("alertmanager"))
}

/// Whether the pod is an ingress controller or a gateway, which rebuilds its configuration from the API.
pub fn is_ingress_controller(pod: &Pod) -> bool {
    let labels = &pod.metadata.labels;
    labels.get("app.kubernetes.io/name").is_some_and(|name| INGRESS_NAMES.contains(&name.as_str()))
        || GATEWAY_LABELS.iter().any(|label| labels.contains_key(label))
        || runs_any_image(pod, &INGRESS_IMAGES)
}

/// Whether the requests for Ingresses pass through the pod. A gateway has routes instead, Contour only configures its
/// proxies, and a default backend has the labels of its controller.
pub fn serves_ingresses(pod: &Pod) -> bool {
    let labels = &pod.metadata.labels;
    let has_label = |key: &str, value: &str| labels.get(key).is_some_and(|found| found == value);

    is_ingress_controller(pod)
        && !GATEWAY_LABELS.iter().any(|label| labels.contains_key(label))
        && !has_label("app.kubernetes.io/component", "default-backend")
        && !has_label("app.kubernetes.io/name", "contour")
        && !runs_any_image(pod, &["contour"])
}

/// Whether evicted pods could not start, or maint could not write or notify, while this pod is down.
pub fn is_needed_by_run(pod: &Pod, facts: &Facts, settings: &Settings) -> bool {
    let webhooks = facts.fail_closed_webhooks().filter(|webhook| webhook.affects_drain() || webhook.affects_shutdown());

    is_storage_controller(pod)
        || is_network_controller(pod)
        || webhooks.chain(facts.injectors()).any(|webhook| serves(pod, webhook, facts))
        || is_receiver(pod, facts, settings)
}

/// The known Services that select the pod. They can repeat.
pub fn services_of<'a>(pod: &'a Pod, facts: &'a Facts) -> impl Iterator<Item = &'a Service> {
    let all = facts.load_balancers.valid().chain(facts.webhook_services.valid()).chain(facts.services.valid());
    all.filter(|service| service.metadata.namespace == pod.metadata.namespace && service.selects(&pod.metadata.labels))
}

fn is_behind(pod: &Pod, namespace: &str, service: &str, facts: &Facts) -> bool {
    pod.metadata.namespace == namespace && services_of(pod, facts).any(|found| found.metadata.name == service)
}

fn serves(pod: &Pod, webhook: &Webhook, facts: &Facts) -> bool {
    let endpoints = webhook.ready_endpoints(facts.webhook_endpoints.valid());
    endpoints.iter().any(|endpoint| endpoint.target_uid.as_ref() == Some(&pod.metadata.uid))
        || is_behind(pod, &webhook.namespace, &webhook.service, facts)
}

/// The settings count too, because no leader has published its receivers before the installation.
fn is_receiver(pod: &Pod, facts: &Facts, settings: &Settings) -> bool {
    let hosts =
        settings.notify.receivers().filter_map(|(_, receiver)| receiver.url.as_deref().map(crate::text::host_of));
    let configured = hosts.filter_map(|host| ServiceName::of_host(host, &settings.namespace));
    let published = services_of_receivers(facts, settings).into_iter().map(|(_, service)| service);

    configured.chain(published).any(|service| is_behind(pod, &service.namespace, &service.name, facts))
}
