package zetcd.client;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.random.RandomGenerator;
import zetcd.messages.AuthenticateResponse;
import zetcd.messages.ClientHello;
import zetcd.messages.ErrorBody;
import zetcd.messages.ErrorKind;
import zetcd.messages.Frame;
import zetcd.messages.GoAway;
import zetcd.messages.MalformedException;
import zetcd.messages.Welcome;

/**
 * The client side of the protocol, implemented as a state machine with no sockets or clock. It takes incoming frames
 * and the current time as input, and produces outgoing frames.
 *
 * <p>{@link Loop} opens a socket for {@link #connection}, sends the frames in {@link #outbox}, and calls {@link
 * #receive}, {@link #lost} and {@link #handleTimer}. All times are in nanoseconds and come from the same clock.
 *
 * <pre>
 * IDLE ──call──▶ CONNECTING ──WELCOME──▶ READY ◀──token──▶ LOGGING_IN
 *  ▲               ▲     │ failed          │ silence, GOAWAY, connection lost
 *  │     pause over│     ▼                 │
 *  └─nothing to do─ PAUSED ◀───────────────┘
 * </pre>
 */
final class Session {
    static final long NEVER = Long.MAX_VALUE;

    private static final long SECOND = TimeUnit.SECONDS.toNanos(1);
    /** The minimum time to remain connected to a live member before switching to another. */
    private static final long STAY = SECOND;
    /** When a member shuts down, its clients spread their reconnects to other members over this interval. */
    private static final long GOAWAY_SPREAD = SECOND / 10;
    private static final long PING_INTERVAL_MILLIS_MAX = 60_000;
    private static final long PAUSE_MILLIS_MAX = 10_000;
    /** The feature with which a client asks to be told that its member has no leader. */
    private static final String REDIRECT = "redirect";

    enum State { IDLE, CONNECTING, LOGGING_IN, READY, PAUSED, CLOSED }

    /** A connection that the session has requested. When the number changes, a new socket must be opened. */
    record Connection(long number, String endpoint) {}

    final ClientOptions options;
    final RandomGenerator random;
    final Log log;
    final Route route;
    final Login login;
    final Calls calls = new Calls(this);
    final Fence fence = new Fence(this);
    final Watches watches = new Watches(this);
    final Listing listing = new Listing(this);
    /** Frames to send on the current connection, in order. */
    final Deque<byte[]> outbox = new ArrayDeque<>();
    Connection connection;

    /** The connection whose member has reported that it has no leader, until {@link Loop} starts a search. */
    Connection redirected;

    /** Receives the result of the {@link #visit} in progress, if there is one. */
    private Consumer<Welcome> visitor;
    private State state = State.IDLE;
    /** Whether HELLO has left out the token, because the member has yet to show that it belongs to the cluster. */
    private boolean withholdsToken;
    /** Why the most recent connection failed or was closed, not counting attempts at a spare. */
    private ZetcdException lastError;
    private long connectionsCount;
    private long lastId;
    private long pingInterval = 2 * SECOND;
    private long deadAfter = 6 * SECOND;
    private long readyAt;
    /** Whether any member has ever accepted this client. */
    private boolean wasWelcomed;
    private long lastReceived;
    private long lastTurn;
    private long timerAt = NEVER;

    Session(ClientOptions options, RandomGenerator random) {
        this.options = options;
        this.random = random;
        this.log = new Log(options.logger());
        this.route = new Route(options, random);
        this.login = new Login(options.user(), options.password());
    }

    boolean isReady() {
        return state == State.READY;
    }

    /** Returns an exception that explains why requests cannot currently be sent. */
    NotConnectedException obstacle() {
        if (lastError == null) {
            return new NotConnectedException(route.endpoint() + ": no answer yet");
        }
        ConnectFailure failure =
                lastError instanceof NotConnectedException known ? known.connectFailure().orElse(null) : null;
        return new NotConnectedException(lastError.getMessage(), failure, Retry.SAFE);
    }

    long nextId() {
        return ++lastId;
    }

    void send(byte[] frame) {
        if (connection != null) {
            outbox.add(frame);
        }
    }

    /** Sends a request that is not a call, and returns its id. */
    long request(byte[] body) {
        send(Frame.encode(Frame.REQ, nextId(), Math.max(1, options.timeout().toMillis()), body));
        return lastId;
    }

    /** Starts connecting if the session is idle. */
    void want(long now) {
        if (state == State.IDLE) {
            connectFrom(now, now);
        } else if (state == State.CLOSED) {
            failEverything(new NotConnectedException("the client is closed"));
        }
    }

    // --- frames of the member -----------------------------------------------------------------

    void receive(byte[] bytes, long now) {
        if (connection == null) {
            return;
        }
        lastReceived = lastTurn = now;
        try {
            if (visitor == null) {
                take(Frame.decode(bytes), now);
            } else {
                visited(Frame.decode(bytes), now);
            }
        } catch (MalformedException error) {
            end(new NotConnectedException(route.endpoint() + " sent a bad frame: " + error.getMessage()), now, true);
        }
    }

    private void take(Frame frame, long now) {
        switch (frame.type()) {
            case Frame.WELCOME -> welcome(frame.body(Welcome.class), now);
            case Frame.RES -> answered(frame, now);
            case Frame.PARTIAL -> calls.partlyAnswered(frame, now);
            case Frame.ERR -> refused(frame.requestId(), ZetcdException.of(frame.body(ErrorBody.class)), now);
            case Frame.WATCH -> watches.receive(frame, now);
            case Frame.PING -> send(Frame.encode(Frame.PONG, frame.requestId()));
            case Frame.GOAWAY -> goAway(frame.body(GoAway.class), now);
            case Frame.REDIRECT -> redirected = frame.requestId() == 0 ? connection : redirected;
            default -> { } // PONG has said that the member lives; a later version may send more.
        }
    }

    private void welcome(Welcome welcome, long now) {
        if (state != State.CONNECTING) {
            return;
        }
        if (route.objection(route.endpoint(), welcome) instanceof String reason) {
            end(new NotConnectedException(route.endpoint() + ": " + reason), now, true);
            return;
        }
        if (withholdsToken) {
            withholdsToken = false;
            timerAt = now + options.connectTimeout().toNanos();
            greet();
            return;
        }
        long ping = Math.min(welcome.pingIntervalMs(), PING_INTERVAL_MILLIS_MAX);
        pingInterval = ping > 0 ? TimeUnit.MILLISECONDS.toNanos(ping) : 2 * SECOND;
        long dead = Math.min(welcome.deadAfterMs(), 10 * PING_INTERVAL_MILLIS_MAX);
        deadAfter = dead > 0 ? TimeUnit.MILLISECONDS.toNanos(dead) : 3 * pingInterval;
        log.info("session opened", "endpoint=" + route.endpoint());
        fence.begin(welcome);
        wasWelcomed = true;
        readyAt = lastTurn = now;
        listing.reset(route.welcomed(welcome.clusterId(), now));
        calls.begin(welcome.requestsInflightMax(), welcome.requestBytesMax(), now);
        if (login.isNeeded()) {
            logIn(now);
        } else {
            serve(now);
        }
    }

    /** Marks the session as ready and sends the requests that were waiting for it. */
    private void serve(long now) {
        state = State.READY;
        timerAt = now + pingInterval;
        watches.open();
        calls.sendWaiting(now);
    }

    private void answered(Frame frame, long now) {
        if (listing.awaits(frame.requestId())) {
            listing.answered(frame, now);
        } else if (!calls.answered(frame, now) && frame.requestId() == login.requestId && state == State.LOGGING_IN) {
            login.token = frame.body(AuthenticateResponse.class).token();
            serve(now);
        }
    }

    private void refused(long id, ZetcdException error, long now) {
        if (listing.awaits(id)) {
            listing.refused(error, now);
            return;
        }
        if (error.kind() == ErrorKind.NOT_SUPPORTED_FOR_LEARNER && route.hasOthers()) {
            calls.leaveLearner(id, error, now);
            return;
        }
        if (calls.refused(id, error, now) || watches.refused(id, error, now)) {
            return;
        }
        if (state == State.LOGGING_IN && id == login.requestId) {
            logInRefused(error, now);
        } else if (id == 0) {
            sessionRefused(error, now);
        }
    }

    private void sessionRefused(ZetcdException error, long now) {
        if (state == State.CONNECTING && error.retry() == Retry.NEVER) {
            route.refused(error);
        }
        // If the session merely expired, reconnect to the same member.
        end(error, now, error.kind() != ErrorKind.SESSION_EXPIRED);
    }

    private void failEverything(ZetcdException error) {
        route.forgetRefusals();
        calls.failWaiting(error);
        watches.fail(error);
    }

    private void goAway(GoAway message, long now) {
        long millis = Math.clamp(message.reconnectAfterMs(), 0, PAUSE_MILLIS_MAX);
        route.avoid(now + (long) (TimeUnit.MILLISECONDS.toNanos(millis) * (1 + random.nextDouble())));
        long spread = route.hasOthers() ? (long) (GOAWAY_SPREAD * random.nextDouble()) : 0;
        ZetcdException error = new NotConnectedException(route.endpoint() + " goes away: " + message.reason());
        calls.takeBack(message.firstUnreadId(), error);
        end(error, now, true, spread);
    }

    // --- logging in ---------------------------------------------------------------------------

    private void logIn(long now) {
        state = State.LOGGING_IN;
        login.requestId = request(login.request());
        timerAt = now + options.timeout().toNanos();
    }

    /** Logs in after a request was rejected, unless the client has already logged in since sending that request. */
    void logInAfter(long id, long now) {
        if (state == State.READY && id > login.requestId) {
            logIn(now);
        }
    }

    private void logInRefused(ZetcdException error, long now) {
        login.token = "";
        if (Login.isNeedless(error)) {
            serve(now);
        } else if (error.retry() == Retry.NEVER) {
            failEverything(error);
            serve(now);
        } else {
            end(error, now, true);
        }
    }

    // --- connections --------------------------------------------------------------------------

    /** Connects to the next member no earlier than the given time. */
    private void connectFrom(long at, long now) {
        long from = Math.max(at, route.next(now));
        if (from > now) {
            state = State.PAUSED;
            timerAt = from;
            return;
        }
        state = State.CONNECTING;
        lastReceived = now;
        timerAt = now + options.connectTimeout().toNanos();
        connect();
    }

    private void connect() {
        connection = new Connection(++connectionsCount, route.endpoint());
        outbox.clear();
        withholdsToken = !route.trusts(route.endpoint()) && !login.token.isEmpty();
        greet();
    }

    private void greet() {
        ClientHello hello = new ClientHello()
                .withFeatures(List.of(Fence.FEATURE, REDIRECT))
                .withClient(options.clientName())
                .withToken(withholdsToken ? "" : login.token);
        send(Frame.encode(Frame.HELLO, 0, 0, hello.toBytes()));
    }

    /** Replaces a connection that has not carried any data with a new connection to the same member. */
    void connectAgain(long number) {
        if (state == State.CONNECTING && connection.number == number) {
            connect();
        }
    }

    /** Handles the loss of a connection's socket. */
    void lost(long number, Loss loss, long now) {
        if (connection == null || connection.number != number) {
            return;
        }
        // A spare gets one attempt in several rounds, so trying one key each time could outlast a lease.
        if (loss.hasOtherKeys() && !route.trusts(route.endpoint())) {
            connectFrom(now, now);
            return;
        }
        // Keep retrying if these options have worked before, because they may work again (for example, after a key
        // rotation).
        Retry retry = loss.failure() != null && !wasWelcomed ? Retry.NEVER : Retry.SAFE;
        String detail = connection.endpoint + ": " + loss.reason();
        sessionRefused(new NotConnectedException(detail, loss.failure(), retry), now);
    }

    void end(ZetcdException error, long now, boolean moves) {
        end(error, now, moves, 0);
    }

    private void end(ZetcdException error, long now, boolean moves, long pause) {
        String event = state == State.CONNECTING ? "connection failed" : "session ended";
        log.warn(event, "endpoint=" + (connection == null ? route.endpoint() : connection.endpoint) + " error="
                + error.getMessage());
        endVisit(null);
        if (state != State.CONNECTING || !route.isAtSpare()) {
            lastError = error;
        }
        ZetcdException refusal = route.finalRefusal();
        listing.reset(NEVER);
        connection = null;
        outbox.clear();
        route.failed(moves);
        watches.suspend();
        calls.lost(error);
        if (calls.isEmpty() && watches.isEmpty()) {
            state = State.IDLE;
            timerAt = NEVER;
        } else {
            connectFrom(now + Math.max(pause, route.pause()), now);
        }
        if (refusal != null) {
            fence.forgetCall();
            failEverything(refusal);
        }
    }

    /**
     * Switches to another member when the current one is not serving requests, unless that would leave a write with an
     * unknown outcome.
     */
    void moveOn(ZetcdException error, long now) {
        if (now >= readyAt + STAY && !calls.hasMutationInFlight()) {
            leave(error, now);
        }
    }

    /** Switches to another member, if there is one, without waiting for the writes in flight. */
    void leave(ZetcdException error, long now) {
        if (state == State.READY && route.hasOthers()) {
            end(new NotConnectedException(route.endpoint() + ": " + error.getMessage()), now, true);
        }
    }

    /** Leaves the given connection for a member that has a leader, unless a write is in flight. */
    void moveTo(String endpoint, Connection origin, long now) {
        if (connection == origin && state != State.CLOSED && !calls.hasMutationInFlight()) {
            route.choose(endpoint);
            end(new NotConnectedException(origin.endpoint() + ": it has no leader"), now, false);
        }
    }

    /** Greets a member, and reports its WELCOME or null. Only for a session without calls; see {@link Search}. */
    void visit(String endpoint, long now, Consumer<Welcome> result) {
        visitor = result;
        route.choose(endpoint);
        want(now);
    }

    private void visited(Frame first, long now) {
        endVisit(first.type() == Frame.WELCOME ? first.body(Welcome.class) : null);
        end(new NotConnectedException("the visit is over"), now, false);
    }

    private void endVisit(Welcome welcome) {
        if (visitor != null) {
            visitor.accept(welcome);
            visitor = null;
        }
    }

    /** Closes the session. Only {@link #outbox} may be used afterward. */
    void close() {
        ZetcdException error = new NotConnectedException("the client is closed");
        if (state == State.READY) {
            send(Frame.encode(Frame.GOAWAY, 0));
        }
        state = State.CLOSED;
        timerAt = NEVER;
        calls.lost(error);
        calls.failWaiting(error);
        watches.fail(error);
    }

    // --- time ---------------------------------------------------------------------------------

    long wakeAt() {
        return Math.min(Math.min(timerAt, listing.wakeAt()), Math.min(calls.wakeAt(), watches.wakeAt()));
    }

    /**
     * Records an event loop iteration, and drops the connection if the client was paused long enough for the member
     * to expire the session. Otherwise, the client might discover the expiry only by sending a write, whose outcome
     * would then be unknown.
     */
    void turn(long now) {
        long slept = now - lastTurn;
        lastTurn = now;
        if (state == State.READY && slept >= deadAfter - pingInterval / 2) {
            route.excuse();
            end(new NotConnectedException("the client had no time for too long"), now, false);
        }
    }

    void handleTimer(long now) {
        calls.handleTimer(now);
        watches.handleTimer(now);
        listing.askIfDue(now);
        if (now < timerAt) {
            return;
        }
        switch (state) {
            case READY -> checkLiveness(now);
            case CONNECTING, LOGGING_IN ->
                end(new NotConnectedException(route.endpoint() + ": no answer in time"), now, true);
            case PAUSED -> connectFrom(now, now);
            default -> timerAt = NEVER;
        }
    }

    private void checkLiveness(long now) {
        long silence = now - lastReceived;
        if (silence >= deadAfter) {
            end(new NotConnectedException(route.endpoint() + ": silent for too long"), now, true);
        } else if (silence >= pingInterval) {
            send(Frame.encode(Frame.PING, 0));
            timerAt = Math.min(now + pingInterval, lastReceived + deadAfter);
        } else {
            timerAt = lastReceived + pingInterval;
        }
    }
}
