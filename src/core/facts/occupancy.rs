//! Decides which of the places that a run or a shutdown has recorded are vacant.

use super::Pod;

/// Which of the places, each a `P`, have a pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Occupancy<'p, P> {
    /// The places without one, in their recorded order.
    pub vacant: Vec<P>,
    /// The pods on a node that are in none of the places.
    pub others: Vec<&'p Pod>,
}

impl<'p, P> Occupancy<'p, P> {
    /// Assigns each pod to at most one place that it `occupies`. Of two candidates, the newer one has come from elsewhere.
    pub(crate) fn count(
        places: impl IntoIterator<Item = P>,
        pods: impl IntoIterator<Item = &'p Pod>,
        occupies: impl Fn(&Pod, &P) -> bool,
    ) -> Self {
        let mut others: Vec<&Pod> =
            pods.into_iter().filter(|pod| pod.node_name.is_some() && !pod.is_finished()).collect();
        let mut vacant = Vec::new();

        for place in places {
            let candidates = others.iter().enumerate().filter(|(_, pod)| occupies(pod, &place));
            match candidates.min_by_key(|(_, pod)| pod.metadata.created) {
                Some((at, _)) => drop(others.remove(at)),
                None => vacant.push(place),
            }
        }
        Self { vacant, others }
    }
}
