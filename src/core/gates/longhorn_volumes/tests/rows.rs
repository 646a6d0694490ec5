//! The test rows for gate `longhorn-volumes`.

mod degraded;
mod healthy;
mod moments;
mod operations;
mod replicas;

use super::*;

pub(in super::super) fn all() -> Vec<Row> {
    [
        healthy::HEALTHY,
        degraded::DEGRADED,
        operations::OPERATIONS,
        replicas::LAST_REPLICA,
        replicas::DETACHED,
        moments::HANDOVER,
        moments::SETTLE,
        healthy::MALFORMED,
    ]
    .concat()
}

fn remove(map: &mut Value, key: &str) {
    map.as_object_mut().expect("an object").remove(key);
}
