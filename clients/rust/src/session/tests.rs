//! Tests the session state machine in isolation, by feeding it frames and timestamps and checking its output.
//! `protocol/conformance` covers the rest.

use super::stream::CREDIT;
use super::*;
use crate::codec::Wire;
use crate::messages::*;
use std::assert_matches;
use tokio::sync::{mpsc, oneshot};

type Answer = oneshot::Receiver<crate::Result<Message>>;

/// A test fixture with a session, a simulated clock and a scripted member.
struct Scene {
    session: Session,
    now: Instant,
    /// The fence secret to send in the next WELCOME.
    secret: Vec<u8>,
}

impl Scene {
    fn new(options: Options) -> Self {
        let now = Instant::now();
        Self { session: Session::new(options, now), now, secret: Vec::new() }
    }

    /// Creates a fixture with an open session.
    fn open(options: Options) -> (Self, Answer) {
        let mut scene = Self::new(options);
        let answer = scene.call(RangeRequest::new("first"), true);
        scene.welcome();
        (scene, answer)
    }

    fn call(&mut self, request: impl Into<Message>, is_repeatable: bool) -> Answer {
        let (sender, answer) = oneshot::channel();
        let deadline = self.now + Duration::from_secs(5);
        let exchange = Exchange::new(request.into(), deadline, is_repeatable, sender);
        self.session.submit(exchange, self.now);
        answer
    }

    fn pass(&mut self, milliseconds: u64) {
        self.now += Duration::from_millis(milliseconds);
        while self.session.wake_at().is_some_and(|at| at <= self.now) {
            self.session.handle_timer(self.now);
        }
    }

    /// Returns the kind, id and message of each frame that the client has sent since the previous call.
    fn sent(&mut self) -> Vec<(u8, u64, Option<Message>)> {
        let frames = self.session.outbox.drain(..);
        let read = |bytes: Vec<u8>| {
            let frame = Frame::unpack(&bytes).unwrap();
            (frame.kind, frame.id, frame.message().ok())
        };
        frames.map(read).collect()
    }

    fn say(&mut self, kind: u8, id: u64, message: impl Into<Message>) {
        let mut body = Vec::new();
        message.into().write(&mut body);
        self.session.receive(&pack(kind, id, &body), self.now);
    }

    fn welcome(&mut self) {
        let hello = self.sent();
        assert_matches!(hello[..], [(kind::HELLO, 0, _)]);
        let welcome = Welcome {
            request_bytes_max: 1000,
            requests_inflight_max: 100,
            ping_interval_ms: 2000,
            dead_after_ms: 6000,
            fence_secret: self.secret.clone(),
            ..Default::default()
        };
        self.say(kind::WELCOME, 0, welcome);
    }

    fn refuse(&mut self, id: u64, number: i64, retry: i64) {
        self.say(kind::ERR, id, ErrorBody { number, retry, ..Default::default() });
    }
}

fn options() -> Options {
    Options::new(["a", "b"]).unwrap()
}

fn error(answer: &mut Answer) -> Error {
    answer.try_recv().expect("it is over").expect_err("it has failed")
}

#[test]
fn a_user_logs_in_before_anything_else_and_again_when_the_token_has_ended() {
    let (mut scene, mut answer) = Scene::open(options().user("root", "secret"));
    for token in ["one", "two"] {
        let sent = scene.sent();
        let [(kind::REQ, id, Some(Message::AuthenticateRequest(login)))] = &sent[..] else {
            panic!("{sent:?}");
        };
        assert_eq!((&login.name[..], &login.password[..]), ("root", "secret"));
        let token = token.to_owned();
        scene.say(kind::RES, *id, AuthenticateResponse { token, ..Default::default() });
        let sent = scene.sent();
        let [(kind::REQ, id, Some(Message::RangeRequest(_)))] = sent[..] else {
            panic!("{sent:?}");
        };
        if scene.session.login.token() == "one" {
            scene.refuse(id, 41, 0);
        } else {
            scene.say(kind::RES, id, RangeResponse::default());
        }
    }
    assert!(answer.try_recv().unwrap().is_ok());
}

#[test]
fn a_wrong_password_fails_every_call_at_once() {
    let (mut scene, mut answer) = Scene::open(options().user("root", "wrong"));
    let id = scene.sent()[0].1;
    scene.refuse(id, 35, 2);
    assert_eq!(error(&mut answer).reason(), Some(Reason::AuthFailed));
}

#[test]
fn a_change_without_an_answer_has_an_unknown_outcome_and_the_member_is_left() {
    let (mut scene, _first) = Scene::open(options());
    let mut put = scene.call(PutRequest::new("a", "1"), false);
    let sent = scene.sent();
    scene.say(kind::RES, sent[0].1, RangeResponse::default());
    let first = scene.session.connection.clone();
    // The member is alive and responds to every PING.
    for _ in 0..5 {
        scene.pass(1000);
        scene.session.receive(&pack(kind::PONG, 0, &[]), scene.now);
    }
    let error = error(&mut put);
    assert_eq!((error.kind(), error.retry()), (ErrorKind::TimedOut, Retry::Ambiguous));
    assert_eq!(scene.session.connection, first, "something was answered since it was sent");
    assert!(scene.sent().iter().any(|(kind, id, _)| (*kind, *id) == (kind::CANCEL, sent[1].1)));

    scene.pass(1);
    let _second = scene.call(PutRequest::new("a", "1"), false);
    for _ in 0..5 {
        scene.pass(1000);
        scene.session.receive(&pack(kind::PONG, 0, &[]), scene.now);
    }
    assert_ne!(scene.session.connection, first);
}

#[test]
fn a_call_that_nobody_waits_for_is_canceled() {
    let (mut scene, first) = Scene::open(options());
    let id = scene.sent()[0].1;
    drop(first);
    scene.session.reap(scene.now);
    assert_eq!(scene.sent(), [(kind::CANCEL, id, None)]);
    // The response to the canceled call may already be in transit.
    scene.say(kind::RES, id, RangeResponse::default());
    assert!(scene.session.connection.is_some());
}

/// Sets up a session that has a fence secret and a put that its caller has dropped. Also returns the id of the
/// resulting fence request.
fn fencing() -> (Scene, u64) {
    let mut scene =
        Scene { secret: b"secret".to_vec(), ..Scene::new(Options::new(["a"]).unwrap()) };
    let put = scene.call(PutRequest::new("a", "1"), false);
    scene.welcome();
    let put_id = scene.sent()[0].1;
    drop(put);
    scene.session.reap(scene.now);
    let sent = scene.sent();
    let [(kind::CANCEL, ..), (kind::REQ, id, Some(Message::FenceRequest(fence)))] = &sent[..]
    else {
        panic!("{sent:?}");
    };
    assert_eq!((&fence.fence_secret[..], fence.last_id), (&b"secret"[..], put_id));
    (scene, *id)
}

#[test]
fn a_dropped_write_is_fenced_before_the_next_linearizable_read() {
    let (mut scene, fence) = fencing();
    let _get = scene.call(RangeRequest::new("a"), true);
    let _renewal = scene.call(LeaseKeepAliveRequest { id: 1 }, true);
    assert_matches!(scene.sent()[..], [(_, _, Some(Message::LeaseKeepAliveRequest(_)))]);
    scene.say(kind::RES, fence, FenceResponse::default());
    assert_matches!(scene.sent()[..], [(_, _, Some(Message::RangeRequest(_)))]);
    assert!(scene.session.guarantee().has_fence());
    assert!(!scene.session.guarantee().has_unfenced_write());
}

#[test]
fn a_write_that_has_waited_for_a_fence_in_vain_has_changed_nothing() {
    let (mut scene, _) = fencing();
    let mut put = scene.call(PutRequest::new("a", "2"), false);
    scene.pass(5000);
    let error = error(&mut put);
    assert!(error.can_retry() && error.to_string().contains("not fenced yet"), "{error}");
}

#[test]
fn a_fence_stays_pending_while_every_member_refuses_the_session() {
    let (mut scene, _) = fencing();
    scene.session.lost(scene.session.connections, &Broken::new("cut"), scene.now);
    scene.pass(1000);
    scene.refuse(0, 0, 2);
    scene.pass(1000);
    scene.welcome();
    assert_matches!(scene.sent()[..], [(_, _, Some(Message::FenceRequest(_)))]);
}

#[test]
fn wrong_keys_fail_calls_at_once_only_if_the_client_never_had_a_session() {
    let refusal = Broken::caused(crate::ConnectFailure::KeysRefused, "other keys");
    let mut scene = Scene::new(Options::new(["a"]).unwrap());
    let mut get = scene.call(RangeRequest::new("a"), true);
    scene.session.lost(scene.session.connections, &refusal, scene.now);
    assert_eq!(error(&mut get).retry(), Retry::Never);

    let (mut scene, mut get) = Scene::open(Options::new(["a"]).unwrap());
    for _ in 0..5 {
        scene.session.lost(scene.session.connections, &refusal, scene.now);
        assert!(get.try_recv().is_err());
        scene.pass(1000);
    }
    let error = error(&mut get);
    assert_eq!((error.retry(), error.connect_failure()), (Retry::Safe, refusal.cause));
}

#[test]
fn progress_reaches_the_reader_only_if_the_reader_has_asked() {
    let (mut scene, _first) = Scene::open(Options::new(["a"]).unwrap());
    let (reader, mut deliveries) = mpsc::unbounded_channel();
    let (creation, _created) = oneshot::channel();
    let stream = Stream::new(WatchCreateRequest::default(), reader, (creation, scene.now));
    scene.session.watch(1, stream, scene.now);
    let id = scene.sent()[1].1;
    let response =
        |sequence| WatchResponse { sequence, created: sequence == 1, ..Default::default() };
    scene.say(kind::WATCH, id, response(1));
    scene.pass(5000);
    assert!(
        scene.sent().iter().any(|sent| matches!(sent.2, Some(Message::WatchProgressRequest(_))))
    );
    scene.say(kind::WATCH, id, response(2));
    assert!(deliveries.try_recv().is_err());
    scene.session.request_progress(1);
    scene.say(kind::WATCH, id, response(3));
    assert!(deliveries.try_recv().is_ok());
}

#[test]
fn a_request_that_is_too_large_is_not_sent() {
    let (mut scene, _first) = Scene::open(options());
    scene.sent();
    let mut put = scene.call(PutRequest::new("a", vec![0; 1000]), false);
    assert_eq!(error(&mut put).reason(), Some(Reason::RequestTooLarge));
    assert_eq!(scene.sent(), []);
}

#[test]
fn a_member_of_another_cluster_is_refused() {
    let (_, mut first) = Scene::open(Options::new(["a"]).unwrap().cluster_id(7));
    assert_eq!(error(&mut first).reason(), Some(Reason::ClusterIDMismatch));
}

#[test]
fn a_client_that_has_slept_opens_a_new_session_before_it_sends_a_change() {
    let (mut scene, _first) = Scene::open(options().follow(false));
    let id = scene.sent()[0].1;
    scene.say(kind::RES, id, RangeResponse::default());
    scene.now += Duration::from_secs(10);
    scene.session.wake(scene.now);
    let _put = scene.call(PutRequest::new("a", "1"), false);
    scene.welcome();
    assert_matches!(scene.sent()[..], [(kind::REQ, _, Some(Message::PutRequest(_)))]);
}

#[test]
fn a_member_is_left_for_unavailable_errors_or_a_timeout_unless_a_key_is_hidden() {
    for (reason, stays) in [(Reason::KeyHidden, true), (Reason::NoLeader, false)] {
        for refusals in [1, UNAVAILABLE_MAX] {
            let (mut scene, _first) = Scene::open(options().follow(false));
            let first = scene.session.connection.clone();
            scene.pass(1000);
            for _ in 0..refusals {
                let id = scene.sent()[0].1;
                let error =
                    ErrorBody { text: reason.text().into(), code: 14, ..Default::default() };
                scene.say(kind::ERR, id, error);
                scene.pass(100);
            }
            scene.pass(4000);
            assert_eq!(scene.session.connection == first, stays, "{refusals} times {reason:?}");
        }
    }
}

#[test]
fn closing_says_goodbye_and_what_is_not_known() {
    let (mut scene, mut get) = Scene::open(options());
    let mut put = scene.call(PutRequest::new("a", "1"), false);
    scene.sent();
    scene.session.close();
    assert_eq!(scene.sent(), [(kind::GOAWAY, 0, None)]);
    assert!(error(&mut put).may_have_happened());
    assert!(!error(&mut get).may_have_happened());
}

#[test]
fn a_member_that_sends_without_credit_is_left_before_memory_is_full() {
    let (mut scene, _first) = Scene::open(options());
    let (reader, _deliveries) = mpsc::unbounded_channel();
    let (creation, _created) = oneshot::channel();
    let stream = Stream::new(WatchCreateRequest::default(), reader, (creation, scene.now));
    scene.session.watch(1, stream, scene.now);
    let id = scene.sent()[1].1;
    let first = scene.session.connection.clone();
    for sequence in 1..=3 * CREDIT.messages {
        let events = vec![Event::default()];
        scene.say(kind::WATCH, id, WatchResponse { sequence, events, ..Default::default() });
        if scene.session.connection != first {
            assert!(sequence > CREDIT.messages);
            return;
        }
    }
    panic!("it goes on for ever");
}

/// No matter what a member sends, the session must keep running and its timers must keep advancing.
#[test]
fn frames_of_any_kind_and_order_neither_panic_nor_hang() {
    let messages: [Message; 9] = [
        FenceResponse::default().into(),
        Welcome { requests_inflight_max: -1, ping_interval_ms: i64::MIN, ..Default::default() }
            .into(),
        Welcome {
            request_bytes_max: i64::MAX,
            dead_after_ms: i64::MAX,
            fence_secret: vec![1],
            ..Default::default()
        }
        .into(),
        ErrorBody { number: 41, retry: 99, ..Default::default() }.into(),
        GoAway { reconnect_after_ms: i64::MAX, ..Default::default() }.into(),
        RangeResponse::default().into(),
        AuthenticateResponse::default().into(),
        WatchResponse { sequence: 1, created: true, ..Default::default() }.into(),
        WatchResponse { sequence: 2, canceled: true, compact_revision: -1, ..Default::default() }
            .into(),
    ];
    let (mut scene, _first) = Scene::open(options().user("root", "secret"));
    let mut answers = Vec::new();
    let mut random = 1_u64;
    for step in 0..20_000_u64 {
        random =
            random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let choice = (random >> 33) as usize;
        let id = [0, scene.session.last_id, scene.session.last_id.saturating_sub(1)][choice % 3];
        let message = messages[choice / 3 % messages.len()].clone();
        scene.say((choice / 27 % 14) as u8, id, message);
        match choice / 378 % 4 {
            0 => answers.push(scene.call(RangeRequest::new("a"), true)),
            1 => answers.push(scene.call(PutRequest::new("a", "1"), false)),
            2 => {
                let (reader, _) = mpsc::unbounded_channel();
                let (creation, _) = oneshot::channel();
                let request = WatchCreateRequest::default();
                let stream = Stream::new(request, reader, (creation, scene.now));
                scene.session.watch(step, stream, scene.now);
            }
            _ => scene.pass(choice as u64 % 3000),
        }
        scene.session.outbox.clear();
    }
    scene.session.close();
    assert!(answers.into_iter().all(|mut answer| answer.try_recv().is_ok()));
}

#[test]
fn the_list_is_asked_for_each_minute_and_its_errors_do_not_make_the_client_leave() {
    let (mut scene, _first) = Scene::open(options());
    let id = scene.sent()[0].1;
    scene.say(kind::RES, id, RangeResponse::default());
    let first = scene.session.connection.clone();
    let mut asked_at = Vec::new();
    for second in 1..200 {
        scene.pass(1000);
        scene.session.receive(&pack(kind::PONG, 0, &[]), scene.now);
        for (_, id, message) in scene.sent() {
            if let Some(Message::MemberListRequest(_)) = message {
                asked_at.push(second);
                scene.say(kind::ERR, id, ErrorBody { number: 44, code: 14, ..Default::default() });
            }
        }
    }
    assert_eq!(asked_at, [1, 61, 121, 181]);
    assert_eq!(scene.session.connection, first);
}
