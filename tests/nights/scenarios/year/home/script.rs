//! When the updates and the problems come.

use std::collections::VecDeque;

use jiff::Timestamp;

use super::{Problem, State};
use crate::random::Random;
use crate::scenarios::year::Period;
use crate::scenarios::year::calendar::local;

/// The days from one update to the next, which makes 36 rounds of reboots.
const UPDATE_DAYS: usize = 10;
/// The days from one problem to the next. One that lasts meets two updates.
const EPISODE_DAYS: usize = 2 * UPDATE_DAYS;

/// One occurrence of a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Episode {
    /// What goes wrong.
    pub problem: Problem,
    /// After this many days the cause is removed, even if nobody was told of it. Less than 20.
    pub days: usize,
    /// Whether the user reads nothing in its first fortnight.
    pub is_away: bool,
    /// In a pair, the state in which the problem finds the cluster.
    pub state: Option<State>,
}

impl Episode {
    /// A problem alone, while the user is at home.
    pub const fn new(problem: Problem, days: usize) -> Self {
        Self { problem, days, is_away: false, state: None }
    }

    /// A problem that comes on the second day of a state. The user reads nothing until the nodes are overdue.
    pub const fn pair(state: State, problem: Problem) -> Self {
        Self { problem, days: 10, is_away: true, state: Some(state) }
    }

    /// Every problem in a random order, and one more during the holiday.
    pub(in crate::scenarios::year) fn of_year(seed: u64) -> Vec<Self> {
        let episode = |problem, is_away| Self { is_away, ..Self::new(problem, EPISODE_DAYS - 2) };
        // Every third seed is of this cluster, and three of those in a row have all holidays.
        let in_holiday = match seed / 3 % 3 {
            0 => Problem::BadKernel,
            1 => Problem::AbandonedApp,
            _ => Problem::HungApt,
        };

        let mut all = Problem::ALL.map(|problem| episode(problem, false)).to_vec();
        all.extend([episode(Problem::RepairedApp, false), episode(in_holiday, true)]);
        let mut random = Random::new(seed ^ 0x0e91_50de);
        all.sort_by_cached_key(|_| random.next());
        all
    }
}

/// A step of the script.
#[derive(Debug, Clone, Copy)]
pub(super) enum Cue {
    /// The user installs the application that the problem will affect.
    Begin(Episode),
    /// The first node reboots into a new kernel, if the problem follows that.
    Reboot,
    /// The user accepts the application that has crashed since.
    Accept,
    /// The user boots the old kernel of a node that has not come back.
    Revive,
    /// The application works for a while.
    Pause,
    /// It crashes again, or another one does.
    Worsen,
    /// Something leads to the state of a pair.
    Enter(State),
    /// The user responds to that.
    Settle(State),
    /// The problem of a pair comes, with a new kernel.
    Strike,
    /// The nodes get a new kernel.
    Update,
    /// maint gets the time to warn of the next window.
    Forecast,
    /// Something restarts without maint, if that is a part of the problem.
    Restart,
    /// The problem and its application are removed.
    End,
}

/// The cues of a period, in order. Nothing happens on the day of maint's installation.
pub(super) fn of(period: &Period, episodes: &[Episode]) -> VecDeque<(Timestamp, Cue)> {
    let days: Vec<_> = period.each_day().skip(1).collect();
    let updates = (0..days.len().saturating_sub(4).max(1)).step_by(UPDATE_DAYS);
    let is_pair = episodes.iter().any(|episode| episode.state.is_some());
    let mut cues: Vec<(usize, i8, Cue)> = updates.filter(|_| !is_pair).map(|day| (day, 12, Cue::Update)).collect();

    for (episode, first) in episodes.iter().zip((0..).step_by(EPISODE_DAYS)) {
        cues.extend([
            (first, 10, Cue::Begin(*episode)),
            (first, 18, Cue::Forecast),
            (first + 1, 18, Cue::Forecast),
            (first + 2, 14, Cue::Restart),
            (first + episode.days, 16, Cue::End),
        ]);
        cues.extend(episode.problem.follows_reboot().then_some((first, 11, Cue::Reboot)));
        match episode.problem {
            Problem::Relapse => cues.extend([(first + 1, 13, Cue::Pause), (first + 1, 14, Cue::Worsen)]),
            Problem::AcceptedRelapse => {
                cues.extend([(first + 1, 13, Cue::Accept), (first + 1, 13, Cue::Pause), (first + 1, 14, Cue::Worsen)]);
            }
            Problem::UnbootableKernel => cues.push((first + 1, 7, Cue::Revive)),
            Problem::SecondVictim => cues.push((first + 1, 14, Cue::Worsen)),
            _ => {}
        }
        if let Some(state) = episode.state {
            cues.extend([
                (first, 12, Cue::Enter(state)),
                (first + 1, 9, Cue::Settle(state)),
                (first + 1, 12, Cue::Strike),
            ]);
        }
    }

    cues.sort_by_key(|(day, hour, _)| (*day, *hour));
    cues.into_iter().filter_map(|(day, hour, cue)| Some((local(*days.get(day)?, hour, 0), cue))).collect()
}
