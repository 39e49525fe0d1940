//! Tests the rules that the dialogues cannot reach on loopback, or in a few seconds.

use super::*;

fn route(own: &str) -> Route {
    route_with(&Options::new([own]).unwrap().follow(true))
}

fn route_with(options: &Options) -> Route {
    let mut route = Route::new(options);
    route.welcomed(1, Instant::now());
    route
}

/// Gives the route a list. Spaces separate the members, and commas the addresses of one member. A member's id is the
/// first letter of its address.
fn learn(route: &mut Route, members: &str) {
    let member = |text: &str| Member {
        id: text.as_bytes()[0].into(),
        native_urls: text.split(',').map(|each| format!("tcp://{each}")).collect(),
        ..Default::default()
    };
    route.learn(&members.split(' ').map(member).collect::<Vec<_>>(), Instant::now());
}

fn admits(route: &Route, address: &str, cluster_id: u64, member: u8) -> bool {
    let welcome = Welcome { cluster_id, member_id: member.into(), ..Default::default() };
    route.objection(&address.into(), &welcome).is_none()
}

/// Lets the next connections fail, and returns where they went.
fn attempts(route: &mut Route, count: usize) -> String {
    let attempt = |_| {
        route.failed(true);
        route.pick(Instant::now())
    };
    (0..count).map(attempt).collect::<Vec<_>>().join(" ")
}

#[test]
fn by_default_a_client_follows_once_an_own_address_that_is_not_loopback_is_listed() {
    let mut route = route_with(&Options::new(["127.0.0.2:1,a:1"]).unwrap());
    for (members, spares) in
        [("127.0.0.2:1 b:1", ""), ("127.0.0.2:1 a:1 b:1", "b:1"), ("127.0.0.2:1 c:1", "c:1 a:1")]
    {
        learn(&mut route, members);
        assert_eq!(route.spares.join(" "), spares);
    }
}

#[test]
fn loopback_addresses_are_learned_only_on_request() {
    let members = "127.0.0.2:1 LocalHost:1 [::1]:1 [::ffff:127.0.0.1]:1 b:1";
    let options = Options::new(["a:1,z:1"]).unwrap();
    for (options, spares) in [(options.clone(), "b:1"), (options.follow(true), members)] {
        let mut route = route_with(&options);
        learn(&mut route, &format!("a:1 {members}"));
        assert_eq!(route.spares.join(" "), spares);
    }
}

#[test]
fn a_learned_or_retired_address_must_show_the_cluster_and_no_removed_member() {
    let mut route = route("a:1,b:1");
    learn(&mut route, "a:1 b:1");
    assert!(admits(&route, "b:1", 2, b'x'));
    learn(&mut route, "a:1 c:1");
    for address in ["b:1", "c:1"] {
        assert!(admits(&route, address, 1, b'c') && admits(&route, address, 1, b'x'));
        assert!(!admits(&route, address, 2, b'c') && !admits(&route, address, 1, b'b'));
    }
    route.choose("b:1".into());
    learn(&mut route, "c:1");
    route.choose("c:1".into());
    learn(&mut route, "c:1");
    assert!(admits(&route, "b:1", 2, b'b'), "it has given a list since it was retired");
}

#[test]
fn keys_vouch_for_a_restored_cluster_and_its_addresses_stay() {
    let mut route = route("a:1");
    route.is_encrypted = true;
    route.choose("b:1".into());
    learn(&mut route, "b:1 c:1");
    assert!(admits(&route, "b:1", 2, b'x'));
    let now = Instant::now();
    assert!(route.welcomed(2, now).unwrap() <= now + FIRST_LIST_DELAY);
    assert_eq!(attempts(&mut route, 3), "c:1 b:1 a:1");
}

#[test]
fn first_addresses_come_first_and_the_list_is_bounded() {
    let mut route = route("a:1");
    learn(&mut route, "b:1,b:2,b:3 c:1,b:1 *:1,d:2 [::]:1 0.0.0.0:1 e e:0");
    assert_eq!(route.spares.join(" "), "b:1 c:1 b:2 d:2 b:3");
    let many: Vec<_> = (1..100).map(|port| format!("b:{port}")).collect();
    learn(&mut route, &format!("{} c:1", many.join(",")));
    assert_eq!((route.spares.len(), &route.spares[1][..]), (LISTED_MAX, "c:1"));
}

#[test]
fn an_own_address_is_retired_only_while_it_is_missing_after_having_been_listed() {
    let mut route = route("a:1,b:1,tunnel:1");
    learn(&mut route, "a:1 b:1");
    learn(&mut route, "c:1");
    assert_eq!(attempts(&mut route, 7), "tunnel:1 a:1 c:1 tunnel:1 a:1 b:1 tunnel:1");
    learn(&mut route, "a:1 b:1");
    assert_eq!(attempts(&mut route, 3), "a:1 b:1 tunnel:1");
}

#[test]
fn listed_addresses_are_preferred_until_an_unlisted_own_one_gives_the_list() {
    let mut route = route("a:1,tunnel:1");
    for (source, preferred) in
        [("b:1", "a:1 b:1"), ("a:1", "a:1 b:1"), ("tunnel:1", "a:1 tunnel:1")]
    {
        route.choose(source.into());
        learn(&mut route, "a:1 b:1");
        assert_eq!(route.preferred.join(" "), preferred);
    }
    route.choose("b:1".into());
    learn(&mut route, "*:1");
    assert_eq!(attempts(&mut route, 2), "b:1 a:1");
}

#[test]
fn the_member_that_gave_the_list_is_asked_again_after_a_minute() {
    let now = Instant::now();
    let mut route = Route::new(&Options::new(["a,b"]).unwrap());
    assert_eq!(route.welcomed(1, now), Some(now + FIRST_LIST_DELAY));
    let later = now + Duration::from_secs(5);
    route.learn(&[], later);
    assert_eq!(route.welcomed(1, later), Some(later + LIST_INTERVAL));
    route.failed(true);
    assert_eq!(route.welcomed(1, later), Some(now + FIRST_LIST_DELAY));
}

#[test]
fn refusals_are_final_only_after_the_spare_has_failed() {
    let mut route = route("a:1");
    learn(&mut route, "b:1 c:1");
    route.failed(true);
    route.refused(Error::invalid("not you"));
    assert!(route.final_refusal().is_none());
    route.failed(true);
    assert!(route.final_refusal().unwrap().to_string().contains("not you"));
}
