//! Handles Ctrl-C and SIGTERM. They stop watching a run, not the run itself.

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Receives both signals from its creation on, so that none is lost between polls.
pub struct Interrupts {
    signals: Option<(Signal, Signal)>,
    /// Whether the latest interrupt was SIGTERM.
    was_terminated: bool,
    /// The number of waits that pass before the only interrupt.
    #[cfg(test)]
    pending: Option<usize>,
}

impl Interrupts {
    /// Starts listening.
    /// Fails if the signal handlers cannot be installed.
    pub fn listen() -> std::io::Result<Self> {
        let signals = Some((signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?));
        Ok(Self {
            signals,
            was_terminated: false,
            #[cfg(test)]
            pending: None,
        })
    }

    /// Never delivers an interrupt.
    #[cfg(test)]
    pub const fn none() -> Self {
        Self { signals: None, was_terminated: false, pending: None }
    }

    /// Delivers exactly one interrupt, immediately.
    #[cfg(test)]
    pub const fn one() -> Self {
        Self::after(0, false)
    }

    /// Delivers one SIGINT or SIGTERM after this number of waits.
    #[cfg(test)]
    pub const fn after(waits: usize, was_terminated: bool) -> Self {
        Self { signals: None, was_terminated, pending: Some(waits) }
    }

    /// Whether the latest interrupt was SIGTERM, which a closing session also sends, and not Ctrl-C.
    pub const fn was_terminated(&self) -> bool {
        self.was_terminated
    }

    /// Takes an interrupt that has already arrived, if any.
    pub async fn is_pending(&mut self) -> bool {
        tokio::select! {
            biased;
            () = self.next() => true,
            () = std::future::ready(()) => false,
        }
    }

    /// Waits for the next interrupt.
    pub async fn next(&mut self) {
        #[cfg(test)]
        if let Some(waits) = self.pending {
            self.pending = waits.checked_sub(1);
            if waits == 0 {
                return;
            }
        }
        let Some((interrupt, terminate)) = &mut self.signals else { return std::future::pending().await };
        let was_terminated = tokio::select! {
            biased;
            _ = interrupt.recv() => false,
            _ = terminate.recv() => true,
        };
        self.was_terminated = was_terminated;
    }
}

/// Lets the process continue when its terminal closes.
/// Fails if the signal handler cannot be installed.
pub fn ignore_hangup() -> std::io::Result<()> {
    // The handler stays installed without a receiver.
    signal(SignalKind::hangup()).map(drop)
}
