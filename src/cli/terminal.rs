//! Terminal capabilities and output.

use std::io::{IsTerminal as _, Write as _};

use super::{Color, Common};
use crate::cli::output::{Glyphs, Style};

/// The maximum width of the status line. A line that wraps could not be erased.
const LIVE_COLUMNS: usize = 79;

/// Writes data to stdout.
pub fn stdout(text: &str) -> std::io::Result<()> {
    let mut stdout = std::io::stdout().lock();
    stdout.write_all(text.as_bytes())?;
    stdout.flush()
}

/// Writes diagnostics to stderr.
pub fn stderr(text: &str) -> std::io::Result<()> {
    std::io::stderr().lock().write_all(text.as_bytes())
}

/// Writes a JSON document to stdout.
pub fn json(document: &impl serde::Serialize) -> anyhow::Result<()> {
    Ok(stdout(&format!("{}\n", serde_json::to_string_pretty(document)?))?)
}

/// Writes lines to stderr and, on a terminal, a status line below them.
pub struct Screen {
    terminal: bool,
    shown: bool,
}

impl Screen {
    pub fn new() -> Self {
        Self { terminal: std::io::stderr().is_terminal(), shown: false }
    }

    pub fn line(&mut self, text: &str) -> std::io::Result<()> {
        self.clear()?;
        stderr(&format!("{text}\n"))
    }

    pub fn live(&mut self, text: &str) -> std::io::Result<()> {
        if !self.terminal {
            return Ok(());
        }
        self.clear()?;
        self.shown = true;
        stderr(&text.chars().take(LIVE_COLUMNS).collect::<String>())
    }

    pub fn clear(&mut self) -> std::io::Result<()> {
        if std::mem::take(&mut self.shown) { console::Term::stderr().clear_line() } else { Ok(()) }
    }
}

impl Common {
    /// The style for text on stdout.
    pub fn style(&self) -> Style {
        let glyphs = if self.ascii || !is_utf8() { Glyphs::Ascii } else { Glyphs::Unicode };
        Style { glyphs, color: self.wants_color(std::io::stdout().is_terminal()) }
    }

    /// Whether stderr is colored.
    pub fn colors_stderr(&self) -> bool {
        self.wants_color(std::io::stderr().is_terminal())
    }

    fn wants_color(&self, terminal: bool) -> bool {
        match self.color {
            Color::Always => true,
            Color::Never => false,
            Color::Auto => {
                let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
                terminal && set("NO_COLOR").is_none() && set("TERM").is_none_or(|term| term != "dumb")
            }
        }
    }
}

/// Whether the locale uses UTF-8. The first variable that is set decides (POSIX).
fn is_utf8() -> bool {
    ["LC_ALL", "LC_CTYPE", "LANG"]
        .iter()
        .find_map(|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
        .is_some_and(|locale| {
            let locale = locale.to_ascii_lowercase();
            locale.contains("utf-8") || locale.contains("utf8")
        })
}
