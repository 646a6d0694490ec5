//! Asks what custom gates want to know: one request each, all at once, each within its own time.

use std::time::Duration;

use futures_util::future::join_all;
use maint_core::config::custom::{Cel, CustomGate, MAX_GATES, Question};
use maint_core::facts::custom::{self, Answer, Answers, AnyObject, MAX_ITEMS, MAX_NODES};
use maint_core::facts::{FailureKind, Item, Listed, Node, Observation, Source as _};
use tokio::sync::Semaphore;

use super::reader::escape;
use super::{Observer, list};
use crate::cel;
use crate::client::Fetch;
use crate::ports::{PageRequest, Reader, Servers, Wanted};

type Failure = (FailureKind, String);

/// The questions of these gates, each with its gate and its node: the target, or each node of a small cluster.
pub fn questions<'a>(
    gates: &[&'a CustomGate],
    target: Option<&str>,
    nodes: &Listed<Node>,
) -> Vec<(&'a CustomGate, String, Question)> {
    let mut all = Vec::new();
    for gate in gates {
        let about: Vec<&str> = match target {
            _ if !gate.names_the_node() => vec![""],
            Some(node) => vec![node],
            None if nodes.good().count() > MAX_NODES => Vec::new(),
            None => nodes.good().map(|node| node.metadata.name.as_str()).collect(),
        };
        all.extend(about.into_iter().filter_map(|node| Some((*gate, node.to_owned(), gate.question_about(node)?))));
    }
    all
}

impl<R: Reader, S: Servers, F: Fetch> Observer<R, S, F> {
    /// The answers of the gates that are wanted; without any nothing is asked.
    pub(super) async fn custom(&self, wanted: &Wanted) -> Answers {
        let gates = custom::wanted(&self.settings, &wanted.sources);
        let mut nodes = Observation::NotAsked;
        if wanted.target.is_none() && gates.iter().any(|gate| gate.names_the_node()) {
            let row = list::Row { spec: &Node::SPEC, about: list::About::default() };
            nodes = list::read(&self.reader, &self.clock, &self.settings, row).await;
        }
        let (permits, mut asked) = (&Semaphore::new(MAX_GATES), Vec::new());
        for (gate, node, question) in questions(&gates, wanted.target.as_deref(), &nodes) {
            asked.push(async move {
                let _permit = permits.acquire().await.ok();
                ((gate.id, node), self.answer(question, Duration::from_secs(gate.timeout_seconds)).await)
            });
        }
        join_all(asked).await.into_iter().collect()
    }

    async fn answer(&self, question: Question, limit: Duration) -> Observation<Answer> {
        let at = self.clock.now();
        let answer = match question {
            Question::Http(probe) => {
                self.get(&probe.url, limit).await.map(|(status, body)| probe.answer(status, &body))
            }
            Question::PromQl(query) => {
                let url = format!("{}/api/v1/query?query={}", query.url.trim_end_matches('/'), escape(&query.query));
                let got = self.get(&url, limit).await;
                got.and_then(|(status, body)| query.answer(status, &body).map_err(|why| (FailureKind::Server, why)))
            }
            Question::Cel(question) => match self.objects(&question, limit).await {
                Ok(Some(value)) => return cel::answer(question, Observation::Known { value, at }).await,
                Ok(None) => return Observation::Absent { at },
                Err(failure) => Err(failure),
            },
        };
        answer.map_or_else(
            |(kind, detail)| Observation::Failed { kind, detail, at },
            |value| Observation::Known { value, at },
        )
    }

    async fn get(&self, url: &str, limit: Duration) -> Result<(u16, Vec<u8>), Failure> {
        let got = self.clock.timeout(limit, self.fetch.get(url)).await;
        got.map_err(|late| (FailureKind::Timeout, late.to_string()))?.map_err(|why| (FailureKind::Transport, why))
    }

    /// One page, which must be all; none where the cluster does not have the kind.
    async fn objects(&self, question: &Cel, limit: Duration) -> Result<Option<Vec<Item<AnyObject>>>, Failure> {
        let labels = (!question.labels.is_empty()).then(|| question.labels.to_string());
        let name = question.name.as_ref().map(|name| format!("metadata.name={name}"));
        let request = PageRequest {
            spec: &question.row(),
            namespace: question.namespace.as_deref(),
            label_selector: labels.as_deref(),
            field_selector: name.as_deref(),
            continue_token: None,
            // One more, since a full page has a token although nothing that is selected follows.
            limit: u32::try_from(MAX_ITEMS + 1).unwrap_or(u32::MAX),
        };
        let failed = |kind, why: String| Err((kind, format!("listing {}: {why}", question.selection())));
        match self.clock.timeout(limit, self.reader.list_page(&request)).await {
            Ok(Ok(page)) if page.continue_token.is_some() => Err(cel::too_many(question)),
            Ok(Ok(page)) => Ok(Some(page.items)),
            Ok(Err(error)) => error.kind().map_or(Ok(None), |kind| failed(kind, error.to_string())),
            Err(late) => failed(FailureKind::Timeout, late.to_string()),
        }
    }
}
