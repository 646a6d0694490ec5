//! Handles Ctrl-C and SIGTERM. They stop watching a run, not the run itself.

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Receives both signals from its creation on, so that none is lost between polls.
pub struct Interrupts {
    signals: Option<(Signal, Signal)>,
    /// Whether an interrupt is already pending.
    #[cfg(test)]
    pending: bool,
}

impl Interrupts {
    /// Starts listening.
    /// Fails if the signal handlers cannot be installed.
    pub fn listen() -> std::io::Result<Self> {
        let signals = Some((signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?));
        Ok(Self {
            signals,
            #[cfg(test)]
            pending: false,
        })
    }

    /// Never delivers an interrupt.
    #[cfg(test)]
    pub const fn none() -> Self {
        Self { signals: None, pending: false }
    }

    /// Delivers exactly one interrupt, immediately.
    #[cfg(test)]
    pub const fn one() -> Self {
        Self { signals: None, pending: true }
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
        if std::mem::take(&mut self.pending) {
            return;
        }
        let Some((interrupt, terminate)) = &mut self.signals else { return std::future::pending().await };
        tokio::select! {
            biased;
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    }
}
