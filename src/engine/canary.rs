//! The DNS canary. It queries one server for one name many times over UDP and TCP, and counts the failures.
//!
//! It does not retry, cache or fall back, because that is how resolvers hide losses. Each query uses its own socket, so
//! that a Service spreads the queries over its endpoints.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use maint_core::api::v1alpha1::{CanaryResult, QueryCounts};
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE, header_buffer};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};

use crate::runtime::Clock;

/// Concurrent queries per protocol.
const IN_FLIGHT: usize = 10;
/// For how many query timeouts the canary waits for the first round without a loss.
const WARM_UP_TIMEOUTS: u32 = 5;
/// The most rounds of that wait. They are spread over its time, because a refusal takes none.
const WARM_UP_ROUNDS: u32 = 40;
/// The queries of one such round, over each protocol. A Service spreads them over its endpoints.
const WARM_UP_QUERIES: u16 = 10;
/// After this many timeouts without any answer, the other queries are not sent. Under a network policy, applications would
/// wait for them.
const SILENT_QUERIES: i64 = 40;
const TIMEOUT: &str = "timeout";
/// Size of the receive buffer in bytes. Without EDNS, a response has at most 512.
const DATAGRAM_BYTES: usize = 4096;

/// A short label for why a query did not return an address.
struct Loss(&'static str);

const MALFORMED: Loss = Loss("malformed");
const WRONG_ID: Loss = Loss("wrong-id");

impl From<io::Error> for Loss {
    fn from(error: io::Error) -> Self {
        Self(match error.kind() {
            io::ErrorKind::ConnectionRefused => "connection-refused",
            io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable => "unreachable",
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => "closed",
            _ => "socket-error",
        })
    }
}

/// The name to resolve is not a valid DNS name.
#[derive(Debug, thiserror::Error)]
#[error("`{0}` is not a valid DNS name")]
pub struct InvalidName(String);

#[derive(Clone, Copy)]
enum Protocol {
    Udp,
    Tcp,
}

/// Sends one DNS question to one server.
pub struct Canary<'a> {
    server: SocketAddr,
    question: Question<'a>,
    limit: Duration,
    clock: Clock,
}

/// Returns the first nameserver in a `resolv.conf`. In a pod, this is the DNS Service or the node-local cache.
pub fn first_nameserver(resolv_conf: &str) -> Option<SocketAddr> {
    let named = resolv_conf.lines().find_map(|line| line.strip_prefix("nameserver")?.split_whitespace().next())?;
    Some(SocketAddr::new(named.parse().ok()?, 53))
}

/// The name of the API's Service. The kubelet starts a pod's search list with `NAMESPACE.svc.DOMAIN`. Outside a pod, the
/// domain is the usual one.
pub fn api_service_name(resolv_conf: &str) -> String {
    let searched = resolv_conf.lines().filter_map(|line| line.strip_prefix("search")).flat_map(str::split_whitespace);
    let mut domains = searched.filter_map(|name| name.split_once('.')?.1.strip_prefix("svc."));
    format!("kubernetes.default.svc.{}", domains.next().unwrap_or("cluster.local").trim_end_matches('.'))
}

impl<'a> Canary<'a> {
    /// Creates a canary that resolves `name` in the server's address family, with `limit` as the timeout per query.
    pub fn new(server: SocketAddr, name: &'a str, limit: Duration, clock: Clock) -> Result<Self, InvalidName> {
        let name = Name::new(name).map_err(|_| InvalidName(name.to_owned()))?;
        let kind = if server.is_ipv4() { TYPE::A } else { TYPE::AAAA };
        Ok(Self { server, question: Question::new(name, kind.into(), CLASS::IN.into(), false), limit, clock })
    }

    /// Sends `queries` queries over each protocol, after a warm-up.
    pub async fn run(&self, queries: u16) -> CanaryResult {
        self.warm_up().await;
        self.round(queries).await
    }

    /// A network policy admits a new pod only some seconds after its start. What is lost until then is not counted.
    async fn warm_up(&self) {
        let limit = self.limit.saturating_mul(WARM_UP_TIMEOUTS);
        let until_answered = async {
            for _ in 0..WARM_UP_ROUNDS {
                // Waiting out a lost query would notice the network late.
                let round = self.clock.timeout(self.limit / 4, self.round(WARM_UP_QUERIES)).await;
                if round.is_ok_and(|result| result.passes(0)) {
                    break;
                }
                self.clock.sleep(limit / WARM_UP_ROUNDS).await;
            }
        };
        // A fault that outlasts the warm-up shows in the queries that count.
        let _ = self.clock.timeout(limit, until_answered).await;
    }

    async fn round(&self, queries: u16) -> CanaryResult {
        let (udp, tcp) = tokio::join!(self.count(Protocol::Udp, queries), self.count(Protocol::Tcp, queries));
        CanaryResult { server: self.server.to_string(), udp, tcp }
    }

    async fn count(&self, protocol: Protocol, queries: u16) -> QueryCounts {
        let mut counts = QueryCounts { sent: queries.into(), ..QueryCounts::default() };
        let mut ends = stream::iter(1..=queries).map(|id| self.send_query(protocol, id)).buffer_unordered(IN_FLIGHT);
        while let Some(end) = ends.next().await {
            match end {
                Ok(()) => counts.answered += 1,
                Err(Loss(how)) => *counts.lost.entry(how.to_owned()).or_default() += 1,
            }
            if counts.answered == 0 && counts.lost.get(TIMEOUT) == Some(&SILENT_QUERIES) {
                counts.sent = counts.lost.values().sum();
                break;
            }
        }
        counts
    }

    async fn send_query(&self, protocol: Protocol, id: u16) -> Result<(), Loss> {
        let mut query = Packet::new_query(id);
        query.set_flags(PacketFlag::RECURSION_DESIRED);
        query.questions.push(self.question.clone());
        let query = query.build_bytes_vec().map_err(|_| MALFORMED)?;
        let mut on_timeout = Loss(TIMEOUT);
        let response = match protocol {
            Protocol::Udp => self.clock.timeout(self.limit, self.over_udp(&query, &mut on_timeout)).await,
            Protocol::Tcp => self.clock.timeout(self.limit, self.over_tcp(&query)).await,
        };
        self.check_response(id, &response.map_err(|_| on_timeout)??)
    }

    async fn over_udp(&self, query: &[u8], on_timeout: &mut Loss) -> Result<Vec<u8>, Loss> {
        let any: IpAddr =
            if self.server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let socket = UdpSocket::bind((any, 0)).await?;
        socket.connect(self.server).await?;
        socket.send(query).await?;
        loop {
            let mut response = vec![0; DATAGRAM_BYTES];
            let length = socket.recv(&mut response).await?;
            response.truncate(length);
            // The ID is in the first two bytes. A mismatch may be a late response to an earlier user of this port, so
            // keep waiting.
            if response.get(..2) == query.get(..2) {
                return Ok(response);
            }
            *on_timeout = WRONG_ID;
        }
    }

    async fn over_tcp(&self, query: &[u8]) -> Result<Vec<u8>, Loss> {
        let length = u16::try_from(query.len()).map_err(|_| MALFORMED)?;
        let mut stream = TcpStream::connect(self.server).await?;
        stream.write_all(&[&length.to_be_bytes(), query].concat()).await?;
        let mut response = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut response).await?;
        Ok(response)
    }

    fn check_response(&self, id: u16, response: &[u8]) -> Result<(), Loss> {
        // Check the header first, because a truncated body may not parse. One address always fits.
        let header = response.first_chunk::<12>().ok_or(MALFORMED)?;
        if header_buffer::has_flags(header, PacketFlag::TRUNCATION).unwrap_or(false) {
            return Err(Loss("truncated"));
        }
        let response = Packet::parse(response).map_err(|_| MALFORMED)?;
        let has_address = response.answers.iter().any(|record| self.question.qtype == record.rdata.type_code().into());
        Err(match response.rcode() {
            _ if response.id() != id => WRONG_ID,
            _ if !response.has_flags(PacketFlag::RESPONSE) => MALFORMED,
            RCODE::NoError if has_address => return Ok(()),
            RCODE::NoError => Loss("no-address"),
            RCODE::ServerFailure => Loss("SERVFAIL"),
            RCODE::NameError => Loss("NXDOMAIN"),
            RCODE::Refused => Loss("REFUSED"),
            _ => Loss("other-rcode"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_domain_of_the_cluster() {
        for (text, domain) in [
            ("search maint-canary.svc.k8s.home svc.k8s.home k8s.home lan\nnameserver 10.43.0.10", "k8s.home"),
            ("# search a.svc.old\nsearch\tsvc.svc.home. svc.home. home.", "home"),
            ("search ops.svc.svc.example svc.svc.example a.svc.other", "svc.example"),
            ("search lan svc.example", "cluster.local"),
            ("", "cluster.local"),
        ] {
            assert_eq!(api_service_name(text), format!("kubernetes.default.svc.{domain}"), "{text}");
        }
    }

    #[test]
    fn uses_only_the_first_nameserver() {
        for (text, expected) in [
            ("search svc.cluster.local\nnameserver 10.43.0.10\nnameserver 10.0.0.1\n", Some("10.43.0.10:53")),
            ("# nameserver 10.0.0.1\nnameserver\tfd00::a # ours", Some("[fd00::a]:53")),
            ("nameserver rubbish\nnameserver 10.0.0.1", None),
            ("options ndots:5", None),
        ] {
            assert_eq!(first_nameserver(text).map(|server| server.to_string()).as_deref(), expected, "{text}");
        }
    }
}
