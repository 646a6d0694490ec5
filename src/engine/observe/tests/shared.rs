//! Tests which reads the steps of runs share.

use super::*;

const SECOND: Duration = Duration::from_secs(1);

struct Fixture {
    observer: Scripted,
    reads: SharedReads,
    clock: Clock,
}

impl Fixture {
    fn new(script: Script) -> Self {
        let clock = Clock::simulated("2026-11-30T02:00:00Z".parse().expect("a time"));
        Self { observer: observer(script, FakeServers::default(), clock.clone()), reads: SharedReads::default(), clock }
    }

    async fn step(&self, wanted: &Wanted, freshness: Freshness) -> Facts {
        let sharing = Sharing::new(&self.reads, &self.clock, freshness);
        Box::pin(self.observer.observe_shared(wanted, &sharing)).await
    }

    fn count(&self, part: &str) -> usize {
        self.observer.reader.request_count(part)
    }
}

fn recent() -> Freshness {
    Freshness { max_age: SECOND, ..Freshness::default() }
}

#[tokio::test(start_paused = true)]
async fn a_read_is_reused_only_if_it_is_new_enough() {
    const JOBS: SourceId = SourceId::Jobs;
    // The milliseconds since the first read, what the second step accepts, and the total number of reads.
    let rows: [(&str, u64, fn(&SharedReads) -> Freshness, usize); 9] = [
        ("recent", 1_000, |_| recent(), 1),
        ("too old", 1_001, |_| recent(), 2),
        ("lasting", 20_000, |_| Freshness { lasting: &[JOBS], ..recent() }, 1),
        ("lasting, but too old", 20_001, |_| Freshness { lasting: &[JOBS], ..recent() }, 2),
        ("needed for this step", 0, |_| Freshness { fresh: [JOBS].into(), ..recent() }, 2),
        ("before the stage, at the same instant", 0, |reads| Freshness { since: reads.mark(), ..recent() }, 2),
        (
            "lasting, before a write",
            0,
            |reads| (reads.invalidate(JOBS), Freshness { lasting: &[JOBS], ..recent() }).1,
            2,
        ),
        ("before a write to it", 0, |reads| (reads.invalidate(JOBS), recent()).1, 2),
        ("before a write to another source", 0, |reads| (reads.invalidate(SourceId::Nodes), recent()).1, 1),
    ];
    for (row, later, freshness, expected) in rows {
        let fixture = Fixture::new(Script::default());
        let first = fixture.step(&wanted(&[JOBS]), recent()).await;
        fixture.clock.sleep(Duration::from_millis(later)).await;
        fixture.reads.prune(fixture.clock.instant());
        let second = fixture.step(&wanted(&[JOBS]), freshness(&fixture.reads)).await;
        assert_eq!(fixture.count("jobs"), expected, "{row}");
        assert_eq!(second.jobs.at(), if expected == 1 { first.jobs.at() } else { Some(fixture.clock.now()) }, "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn steps_that_arrive_during_a_read_share_the_next_one() {
    let fixture = Fixture::new(Script { delay: SECOND, ..Script::default() });
    let (jobs, started) = (wanted(&[SourceId::Jobs]), fixture.clock.now());
    let step = async |milliseconds| {
        fixture.clock.sleep(Duration::from_millis(milliseconds)).await;
        let freshness = Freshness { since: fixture.reads.mark(), ..recent() };
        fixture.step(&jobs, freshness).await.jobs.at().expect("read").duration_since(started).as_secs()
    };
    assert_eq!(futures_util::future::join_all([0, 100, 200, 900].map(step)).await, [0, 1, 1, 1]);
    assert_eq!(fixture.count("jobs"), 2);
}

#[tokio::test(start_paused = true)]
async fn a_failed_read_is_not_reused() {
    let script = Script::default().with("jobs -", [fail(ReadError::Server("HTTP 500".into())), page(&[], None)]);
    let fixture = Fixture::new(script);
    for is_known in [false, true] {
        assert_eq!(fixture.step(&wanted(&[SourceId::Jobs]), recent()).await.jobs.known().is_some(), is_known);
    }
}

#[tokio::test(start_paused = true)]
async fn the_target_and_its_pods_are_not_shared() {
    let mut cordoned = node("a", None);
    cordoned["spec"]["unschedulable"] = json!(true);
    let pages = [page(&[node("a", None), node("b", None)], None), page(&[cordoned], None)];
    let fixture = Fixture::new(Script::default().with("nodes -", pages));
    let of = |node: &str| Wanted { target: Some(node.to_owned()), ..wanted(&[SourceId::Nodes, SourceId::TargetPods]) };
    fixture.step(&of("b"), recent()).await;
    let facts = fixture.step(&of("a"), recent()).await;
    assert_eq!(names(&facts.nodes), ["a", "b"]);
    assert!(facts.nodes.valid().next().is_some_and(|node| node.unschedulable));
    assert_eq!(fixture.count("pods"), 2);
}

#[tokio::test(start_paused = true)]
async fn discovery_only_confirms_that_a_kind_is_absent() {
    let rows: [(&str, Option<&[&str]>, bool); 4] = [
        ("still absent", Some(&["maint.dev"]), true),
        ("installed", Some(&["maint.dev", "longhorn.io"]), false),
        ("the server is starting", Some(&["apps"]), false),
        ("discovery fails", None, false),
    ];
    for (row, groups, stays_absent) in rows {
        let responses = || [fail(ReadError::Absent), page(&[], None)];
        let script =
            Script::default().with("volumes longhorn-system", responses()).with("engines longhorn-system", responses());
        *script.groups.lock().expect("lock") = groups.map(|all| all.iter().map(|group| (*group).to_owned()).collect());
        let (fixture, sources) =
            (Fixture::new(script), wanted(&[SourceId::LonghornVolumes, SourceId::LonghornEngines]));
        fixture.step(&sources, recent()).await;
        assert_eq!((fixture.count("longhorn"), fixture.count("discovery")), (2, 0), "{row}");
        let facts = fixture.step(&sources, Freshness { since: fixture.reads.mark(), ..recent() }).await;
        assert_eq!(matches!(facts.longhorn_volumes, Observation::Absent { .. }), stays_absent, "{row}");
        let lists = if stays_absent { 2 } else { 4 };
        assert_eq!((fixture.count("longhorn"), fixture.count("discovery")), (lists, 1), "{row}");
    }
}
