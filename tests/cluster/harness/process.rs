//! Manages child processes. They are signaled only by process ID and are killed when this program dies.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{OnceLock, mpsc};
use std::thread;

use anyhow::{Context, Result, anyhow};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::run::RunFolder;
use super::wait;

/// What to start.
pub struct Spec {
    /// The name used for the log file and in messages.
    pub name: String,
    /// The file of its network namespace.
    pub namespace: String,
    /// A hostname in a separate UTS namespace. API servers with the same hostname would share one identity Lease.
    pub hostname: Option<String>,
    pub program: PathBuf,
    pub arguments: Vec<String>,
}

/// A running child; killed on drop.
pub struct Process {
    name: String,
    child: Child,
}

impl Process {
    /// Starts the process. Each wrapper execs in place, so the ID is the program's own. `setsid` shields it from
    /// Ctrl-C, and the parent-death signal stops it even if this program is killed.
    pub fn spawn(spec: &Spec, run: &RunFolder) -> Result<Self> {
        let path = run.log(&spec.name);
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(&path)
            .with_context(|| format!("cannot open {}", path.display()))?;
        let mut command = Command::new("setsid");
        command.args(["setpriv", "--pdeathsig", "KILL", "nsenter", &format!("--net={}", spec.namespace)]);
        if let Some(hostname) = &spec.hostname {
            command.args(["unshare", "-u", "sh", "-c", r#"hostname "$1"; shift; exec "$@""#, "sh", hostname]);
        }
        command.arg(&spec.program).args(&spec.arguments);
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let child = spawn_in_lasting_thread(command).with_context(|| format!("cannot start {}", spec.name))?;
        run.record_pid(child.id(), &spec.name)?;
        Ok(Self { name: spec.name.clone(), child })
    }

    /// The program's process ID.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// The exit status, if the process has exited.
    pub fn exited(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    pub fn signal(&self, signal: Signal) {
        // A child keeps its ID until it is reaped, so this cannot hit another process.
        if let Ok(id) = i32::try_from(self.child.id()) {
            kill(Pid::from_raw(id), signal).ok();
        }
    }

    /// Sends SIGTERM, then SIGKILL after 5 s.
    pub fn stop(&mut self) {
        if self.exited().is_none() {
            self.signal(Signal::SIGTERM);
        }
        self.finish();
    }

    /// Waits for the process to exit after a signal, and kills it on timeout.
    pub fn finish(&mut self) {
        let ended =
            wait::until_blocking(wait::STOP, format!("{} to exit", self.name), || self.child.try_wait().ok().flatten());
        if ended.is_err() {
            eprintln!("cluster: {} ignored SIGTERM, killing it", self.name);
            self.kill();
        }
    }

    pub fn kill(&mut self) {
        if self.exited().is_none() {
            self.signal(Signal::SIGKILL);
            self.child.wait().ok();
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Formats an exit status as `exit code 1` or `signal 9`.
pub fn describe(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => status.to_string(),
    }
}

type SpawnRequest = (Command, mpsc::Sender<std::io::Result<Child>>);

/// The parent-death signal fires when the forking *thread* exits, so one permanent thread does all the forking.
fn spawn_in_lasting_thread(command: Command) -> Result<Child> {
    static REQUESTS: OnceLock<mpsc::Sender<SpawnRequest>> = OnceLock::new();
    let requests = REQUESTS.get_or_init(|| {
        let (sender, receiver) = mpsc::channel::<SpawnRequest>();
        thread::spawn(move || {
            for (mut command, reply) in receiver {
                reply.send(command.spawn()).ok();
            }
        });
        sender
    });
    let (reply, child) = mpsc::channel();
    requests.send((command, reply)).map_err(|_| anyhow!("the spawning thread is gone"))?;
    Ok(child.recv()??)
}

/// A process's start time in clock ticks, which identifies it uniquely together with its ID. `None` if it has exited or
/// is a zombie.
pub fn start_time(id: u32) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
    // The name in parentheses may contain spaces, so count from its end. Field 3 is the state and field 22 the start
    // time.
    let fields: Vec<_> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    if *fields.first()? == "Z" { None } else { fields.get(19)?.parse().ok() }
}

/// Kills a process of an earlier run, unless its ID was reused.
pub fn kill_recorded(id: u32, started: u64) {
    if start_time(id) == Some(started)
        && let Ok(id) = i32::try_from(id)
    {
        writeln!(std::io::stderr(), "cluster: killing left-over process {id} of an earlier run").ok();
        kill(Pid::from_raw(id), Signal::SIGKILL).ok();
    }
}
