//! Shows in the status that an admission policy keeps denying a write. A denied pod or Job fails its own step instead.

use crate::run::actions::failure;
use crate::run::actions::kured::labels;
use crate::run::effect::Effect;
use crate::run::state::Run;

/// Warns of each effect of this step that is denied. The node is then released without kured's labels, because a
/// policy that does not know them would otherwise leave it cordoned.
pub fn report(run: &mut Run<'_>) {
    let mut effects = std::mem::take(&mut run.effects);
    for effect in &mut effects {
        let Some(message) = failure::final_rejection(run, effect.as_str()) else { continue };
        run.warn(format!("the write `{}` was denied: {message}", effect.as_str()));
        if let Effect::Uncordon { cleanup, .. } | Effect::DropOwner { cleanup, .. } = effect {
            labels::leave_to_user(run, &mut cleanup.labels);
        }
    }
    run.effects = effects;
}
