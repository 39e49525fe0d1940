//! Decides which member to connect to next, and follows the cluster to new addresses. See "Following the membership"
//! in the protocol specification.

use crate::error::Error;
use crate::messages::Member;
use crate::options::{Options, parse_endpoint};
use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The maximum number of addresses to take from a member list.
pub(crate) const LISTED_MAX: usize = 64;
pub(crate) const LIST_INTERVAL: Duration = Duration::from_secs(60);
/// A program that ends this soon after its first WELCOME never asks for the members.
const FIRST_LIST_DELAY: Duration = Duration::from_secs(1);

/// A member's address in `host:port` form.
pub(crate) type Address = Arc<str>;

/// An address to greet, and the cluster id that it must show unless it is one of the client's own.
pub(crate) type Candidate = (Address, Option<u64>);

pub(crate) struct Route {
    own: Vec<Address>,
    follows: bool,
    is_encrypted: bool,
    /// The id in the last WELCOME from an own address.
    cluster_id: Option<u64>,
    first_list_at: Option<Instant>,
    /// The address that gave the last list, and when it did.
    source: Option<(Address, Instant)>,
    /// The own addresses that have been in a list.
    once_listed: HashSet<Address>,
    prefers_listed: bool,
    /// Never empty.
    preferred: Vec<Address>,
    spares: Vec<Address>,
    current: Address,
    /// The index of the preferred address that was tried last.
    position: usize,
    /// The number of preferred addresses that this round has tried.
    tried: usize,
    spares_tried: usize,
    /// The number of connections that have failed or closed since the last successful response.
    failures: usize,
    /// The earliest time to reconnect to each member that has sent GOAWAY.
    away_until: HashMap<Address, Instant>,
    /// The members that have permanently rejected this client, with the error from each.
    refusals: HashMap<Address, Error>,
}

impl Route {
    pub fn new(options: &Options) -> Self {
        let own: Vec<Address> = options.endpoints.iter().map(|each| each[..].into()).collect();
        Self {
            follows: options.follow.unwrap_or(own.len() > 1),
            is_encrypted: options.is_encrypted(),
            cluster_id: None,
            first_list_at: None,
            source: None,
            once_listed: HashSet::new(),
            prefers_listed: false,
            preferred: own.clone(),
            spares: Vec::new(),
            current: own[0].clone(),
            own,
            position: 0,
            tried: 1,
            spares_tried: 0,
            failures: 0,
            away_until: HashMap::new(),
            refusals: HashMap::new(),
        }
    }

    pub fn has_others(&self) -> bool {
        self.preferred.len() + self.spares.len() > 1
    }

    pub fn is_at_own(&self) -> bool {
        self.own.contains(&self.current)
    }

    pub fn is_at_spare(&self) -> bool {
        !self.preferred.contains(&self.current)
    }

    // --- choosing ---------------------------------------------------------------------------------

    /// Returns the address to connect to, passing over members that have asked the client to stay away.
    pub fn pick(&mut self, now: Instant) -> Address {
        for _ in 0..self.round_length() {
            if self.away_until.get(&self.current).is_none_or(|&until| until <= now) {
                break;
            }
            self.advance();
        }
        self.current.clone()
    }

    /// Makes the next connection go to `address`, and starts the backoff over.
    pub fn choose(&mut self, address: Address) {
        self.away_until.remove(&address);
        self.current = address;
        self.position = self.index_of_current().unwrap_or(self.position);
        self.works();
    }

    /// Records that the current member has served the client, so that a new round begins if it fails.
    pub fn works(&mut self) {
        self.failures = 0;
        self.tried = 0;
    }

    /// Records the end of a connection, and returns the number of whole rounds that have failed.
    pub fn failed(&mut self, moves: bool) -> usize {
        self.failures += 1;
        if moves {
            self.advance();
        }
        self.failures / self.round_length()
    }

    pub fn avoid(&mut self, until: Instant) {
        self.away_until.insert(self.current.clone(), until);
    }

    /// Records that the current member has permanently rejected this client.
    pub fn refused(&mut self, error: Error) {
        self.refusals.insert(self.current.clone(), error);
    }

    pub fn forget_refusals(&mut self) {
        self.refusals.clear();
    }

    /// Returns the error with which to fail all calls, given that the current attempt has failed.
    pub fn final_refusal(&self) -> Option<Error> {
        let is_final = self.preferred.iter().all(|each| self.refusals.contains_key(each))
            && (self.spares.is_empty() || self.is_at_spare());
        self.refusals.get(&self.preferred[self.position]).filter(|_| is_final).cloned()
    }

    /// Returns the other addresses, in the order in which a search asks them.
    pub fn others(&self) -> Vec<Candidate> {
        let (before, after) = self.preferred.split_at(self.position + 1);
        let all = after.iter().chain(before).chain(&self.spares);
        let candidate = |each: &Address| (each.clone(), self.required_id(each));
        all.filter(|each| **each != self.current).map(candidate).collect()
    }

    fn round_length(&self) -> usize {
        self.preferred.len() + usize::from(!self.spares.is_empty())
    }

    fn index_of_current(&self) -> Option<usize> {
        self.preferred.iter().position(|each| *each == self.current)
    }

    /// A round has only one spare, because behind a tunnel the advertised addresses are black holes.
    fn advance(&mut self) {
        if self.tried >= self.preferred.len() && !self.spares.is_empty() {
            self.current = self.spares[self.spares_tried % self.spares.len()].clone();
            self.spares_tried += 1;
            self.tried = 0;
        } else {
            self.position = (self.position + 1) % self.preferred.len();
            self.current = self.preferred[self.position].clone();
            self.tried += 1;
        }
    }

    // --- checking and learning --------------------------------------------------------------------

    fn required_id(&self, address: &Address) -> Option<u64> {
        self.cluster_id.filter(|_| !self.own.contains(address))
    }

    /// Returns the id that the current member should have shown, if it belongs to another cluster.
    pub fn mismatch(&self, cluster_id: u64) -> Option<u64> {
        self.required_id(&self.current).filter(|&id| id != cluster_id)
    }

    /// Records that a session has opened, and returns when it should first ask for the members.
    pub fn welcomed(&mut self, cluster_id: u64, now: Instant) -> Option<Instant> {
        self.refusals.clear();
        if self.cluster_id.replace(cluster_id).is_some_and(|id| id != cluster_id) {
            self.source = None;
            self.once_listed.clear();
            self.prefers_listed = false;
            self.arrange(Vec::new());
        }
        let first = *self.first_list_at.get_or_insert(now + FIRST_LIST_DELAY);
        self.follows.then(|| match &self.source {
            Some((address, at)) if *address == self.current => *at + LIST_INTERVAL,
            _ => first,
        })
    }

    /// Takes the member list that the current member has given.
    pub fn learn(&mut self, members: &[Member], now: Instant) {
        let listed = self.usable(members);
        self.source = Some((self.current.clone(), now));
        self.once_listed.extend(self.own.iter().filter(|each| listed.contains(each)).cloned());
        self.prefers_listed =
            !self.is_at_own() || (self.prefers_listed && listed.contains(&self.current));
        self.arrange(listed);
    }

    fn usable(&self, members: &[Member]) -> Vec<Address> {
        let voters = members.iter().filter(|member| !member.is_learner);
        let mut urls: Vec<_> =
            voters.flat_map(|member| member.native_urls.iter().enumerate()).collect();
        urls.sort_by_key(|(rank, _)| *rank);
        let is_local = is_loopback(&self.current);
        // Without encryption, a tunnel that ends on this machine may be what protects the password.
        let is_allowed = |address: &Address| match is_loopback(address) {
            true => is_local,
            false => !is_local || self.is_encrypted,
        };
        let mut seen = HashSet::new();
        let addresses = urls.into_iter().filter_map(|(_, url)| dialable(url)).filter(is_allowed);
        addresses.filter(|each| seen.insert(each.clone())).take(LISTED_MAX).collect()
    }

    /// Divides the listed and own addresses into preferred ones and spares.
    fn arrange(&mut self, listed: Vec<Address>) {
        let is_retired = |each: &Address| {
            self.once_listed.contains(each) && !listed.contains(each) && *each != self.current
        };
        self.preferred = match self.prefers_listed {
            true => listed.clone(),
            false => self.own.iter().filter(|each| !is_retired(each)).cloned().collect(),
        };
        if self.preferred.is_empty() {
            self.preferred = self.own.clone();
        }
        let all = listed.iter().chain(self.own.iter().filter(|each| !listed.contains(each)));
        self.spares = all.filter(|each| !self.preferred.contains(each)).cloned().collect();
        self.position = self.index_of_current().unwrap_or(self.preferred.len() - 1);
        self.tried = 0;
        self.spares_tried = 0;
        self.away_until.retain(|each, _| listed.contains(each) || self.own.contains(each));
    }
}

/// Returns the address of an advertised URL, if it is `tcp://host:port` and names a machine.
fn dialable(url: &str) -> Option<Address> {
    let address = parse_endpoint(url).ok()?;
    let is_unspecified =
        host(&address) == "*" || ip(&address).is_some_and(|ip| ip.is_unspecified());
    (url.strip_prefix("tcp://") == Some(&address) && !is_unspecified).then(|| address.into())
}

fn is_loopback(address: &str) -> bool {
    host(address).eq_ignore_ascii_case("localhost")
        || ip(address).is_some_and(|ip| ip.is_loopback())
}

fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

fn ip(address: &str) -> Option<IpAddr> {
    host(address).parse().ok().map(|ip: IpAddr| ip.to_canonical())
}

#[cfg(test)]
mod tests;
