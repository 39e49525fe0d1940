//! Decides which member to connect to next, and follows the cluster to new addresses. See "Following the membership"
//! in the protocol specification.

use crate::error::Error;
use crate::messages::{Member, Welcome};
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

#[derive(Clone, Default)]
pub(crate) struct Route {
    own: Vec<Address>,
    /// `None` until the options decide, or a list shows that the client shares the members' view of the network.
    follows: Option<bool>,
    learns_loopback: bool,
    is_encrypted: bool,
    /// The id of the last session's cluster.
    cluster_id: u64,
    /// Whether each member that has been a voter is one in the last list.
    voters: HashMap<u64, bool>,
    first_list_at: Option<Instant>,
    /// The address that gave the last list, and when it did.
    source: Option<(Address, Instant)>,
    /// Whether each own address that has been listed still is. One that is not is retired.
    own_listed: HashMap<Address, bool>,
    prefers_learned: bool,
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
            follows: options.follow.or((own.len() == 1).then_some(false)),
            learns_loopback: options.follow == Some(true),
            is_encrypted: options.is_encrypted(),
            preferred: own.clone(),
            current: own[0].clone(),
            own,
            tried: 1,
            ..Self::default()
        }
    }

    pub fn has_others(&self) -> bool {
        self.preferred.len() + self.spares.len() > 1
    }

    pub fn is_at_trusted(&self) -> bool {
        self.trusts(&self.current)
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
    pub fn others(&self) -> Vec<Address> {
        let (before, after) = self.preferred.split_at(self.position + 1);
        let all = after.iter().chain(before).chain(&self.spares);
        all.filter(|each| **each != self.current).cloned().collect()
    }

    fn round_length(&self) -> usize {
        self.preferred.len() + usize::from(!self.spares.is_empty())
    }

    fn index_of_current(&self) -> Option<usize> {
        self.preferred.iter().position(|each| *each == self.current)
    }

    /// A round has only one spare, because waiting for many dead addresses could outlast a lease.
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

    /// Returns whether an address needs no check, because it is the client's own and is not retired.
    fn trusts(&self, address: &Address) -> bool {
        self.own.contains(address) && self.own_listed.get(address) != Some(&false)
    }

    /// Returns why an address that has sent this WELCOME must get no token, password or request, if it must not.
    pub fn objection(&self, address: &Address, welcome: &Welcome) -> Option<String> {
        let (cluster, member) = (welcome.cluster_id, welcome.member_id);
        if self.is_encrypted || self.trusts(address) {
            None
        } else if cluster != self.cluster_id {
            Some(format!("it belongs to cluster {cluster:x}, not {:x}", self.cluster_id))
        } else {
            let is_removed = self.voters.get(&member) == Some(&false);
            is_removed.then(|| format!("member {member:x} was removed from the cluster"))
        }
    }

    /// Records that a session has opened, and returns when it should first ask for the members.
    pub fn welcomed(&mut self, cluster_id: u64, now: Instant) -> Option<Instant> {
        self.refusals.clear();
        self.source.take_if(|_| cluster_id != self.cluster_id);
        // A stranger must not retire what the former cluster has listed.
        self.own_listed.retain(|_, is_listed| !*is_listed || cluster_id == self.cluster_id);
        self.cluster_id = cluster_id;
        let first = *self.first_list_at.get_or_insert(now + FIRST_LIST_DELAY);
        (self.follows != Some(false)).then(|| match &self.source {
            Some((address, at)) if *address == self.current => *at + LIST_INTERVAL,
            _ => first,
        })
    }

    /// Takes the member list that the current member has given.
    pub fn learn(&mut self, members: &[Member], now: Instant) {
        let voters = members.iter().filter(|member| !member.is_learner);
        let mut listed = addresses(voters.clone());
        self.source = Some((self.current.clone(), now));
        self.voters.values_mut().chain(self.own_listed.values_mut()).for_each(|is| *is = false);
        self.voters.extend(voters.map(|member| (member.id, true)));
        self.own_listed.remove(&self.current);
        for each in self.own.iter().filter(|each| listed.contains(each)) {
            self.own_listed.insert(each.clone(), true);
            self.follows = self.follows.or((!is_loopback(each)).then_some(true));
        }
        listed.retain(|each| {
            self.learns_loopback || self.follows == Some(true) && !is_loopback(each)
        });
        self.arrange(&listed);
    }

    /// Divides the learned and own addresses into preferred ones and spares.
    fn arrange(&mut self, learned: &[Address]) {
        self.prefers_learned = !self.own.contains(&self.current)
            || (self.prefers_learned && learned.contains(&self.current));
        self.preferred = match self.prefers_learned {
            true if learned.is_empty() => vec![self.current.clone()],
            true => learned.to_vec(),
            false => self.own.iter().filter(|each| self.trusts(each)).cloned().collect(),
        };
        let all = learned.iter().chain(self.own.iter().filter(|each| !learned.contains(each)));
        self.spares = all.filter(|each| !self.preferred.contains(each)).cloned().collect();
        self.position = self.index_of_current().unwrap_or(self.preferred.len() - 1);
        (self.tried, self.spares_tried) = (0, 0);
        self.away_until.retain(|each, _| learned.contains(each) || self.own.contains(each));
    }
}

/// Returns the first address of every member, then the second, and so on.
fn addresses<'a>(members: impl Iterator<Item = &'a Member>) -> Vec<Address> {
    let mut urls: Vec<_> = members.flat_map(|each| each.native_urls.iter().enumerate()).collect();
    urls.sort_by_key(|(rank, _)| *rank);
    let mut seen = HashSet::new();
    let addresses = urls.into_iter().filter_map(|(_, url)| dialable(url));
    addresses.filter(|each| seen.insert(each.clone())).take(LISTED_MAX).collect()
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
