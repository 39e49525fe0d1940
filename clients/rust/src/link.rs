//! Manages a session's socket by opening the connections that the session requests, sending its frames, and passing
//! incoming frames to it.

#[cfg(feature = "curve")]
use crate::keyring::Keyring;
use crate::options::Options;
use crate::route::{Address, LISTED_MAX};
use crate::session::Connection;
use crate::zmtp::{Broken, Mechanism, Zmtp};
use std::collections::HashSet;
use std::future::{Future, pending};
use std::io;
use std::pin::Pin;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::task::yield_now;
use tokio::time::Instant;

const READ_BYTES: usize = 1 << 16;
/// Limits on the number of unsent bytes. The client stops accepting calls at the first limit, and also stops reading
/// at the second.
const CONGESTED_BYTES: usize = 8 << 20;
const CLOGGED_BYTES: usize = 16 << 20;

/// The state machine that a link serves: the session, or the search for a member with a leader.
pub(crate) trait Dialogue {
    /// Returns the connection that should be open.
    fn connection(&self) -> Option<&Connection>;
    /// Returns the frames to send on that connection, in order.
    fn outbox(&mut self) -> &mut Vec<Vec<u8>>;
    /// Handles a frame from that connection.
    fn receive(&mut self, frame: &[u8], now: Instant);
    /// Handles the loss of the socket for connection `number`.
    fn lost(&mut self, number: u64, reason: &Broken, now: Instant);
}

enum Socket {
    None,
    Connecting(Pin<Box<dyn Future<Output = io::Result<TcpStream>> + Send>>),
    Open(TcpStream),
}

fn is_hang_up(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset)
}

/// Returns the number of endpoints at which a link forgets what it knows about their handshakes. It takes many
/// replaced members to get there.
fn remembered_max(options: &Options) -> usize {
    options.endpoints.len() + 2 * LISTED_MAX
}

pub(crate) struct Link {
    options: Options,
    connection: Option<Connection>,
    socket: Socket,
    zmtp: Zmtp,
    /// The number of output bytes that have been written to the socket.
    written: usize,
    buffer: Vec<u8>,
    /// The number of bytes read since `share_thread` last yielded to other tasks.
    taken: usize,
    /// The endpoints at which the server closed the connection during the latest handshake.
    hung_up: HashSet<Address>,
    #[cfg(feature = "curve")]
    keyring: Option<Keyring>,
}

impl Link {
    pub fn new(options: Options) -> Self {
        Self {
            #[cfg(feature = "curve")]
            keyring: options.keys.clone().map(|keys| Keyring::new(keys, remembered_max(&options))),
            hung_up: HashSet::new(),
            zmtp: Zmtp::new(None, options.frame_bytes_max),
            options,
            connection: None,
            socket: Socket::None,
            written: 0,
            buffer: vec![0; READ_BYTES],
            taken: 0,
        }
    }

    /// Opens the connection that the session has requested and sends the queued frames.
    pub fn follow(&mut self, session: &mut impl Dialogue, now: Instant) {
        if self.is_stale(session) {
            #[cfg(feature = "curve")]
            if let (Some(keyring), Some(old)) = (&mut self.keyring, &self.connection)
                && self.zmtp.is_open()
            {
                keyring.accepted(&old.endpoint);
            }
            self.connection = session.connection().cloned();
            self.written = 0;
            self.socket = Socket::None;
            if let Some(Connection { endpoint, .. }) = session.connection() {
                self.zmtp = Zmtp::new(self.mechanism(endpoint), self.options.frame_bytes_max);
                self.zmtp.listens_first = self.hung_up.remove(endpoint);
                let address = endpoint.to_string();
                self.socket = Socket::Connecting(Box::pin(TcpStream::connect(address)));
            }
        }
        self.send(session);
        if let Err(reason) = self.write() {
            self.fail(session, &reason, now);
        }
    }

    fn send(&mut self, session: &mut impl Dialogue) {
        if self.zmtp.is_open() {
            for frame in session.outbox().drain(..) {
                self.zmtp.send(&frame);
            }
        }
    }

    #[cfg(feature = "curve")]
    fn mechanism(&mut self, endpoint: &Address) -> Option<Box<dyn Mechanism>> {
        Some(Box::new(self.keyring.as_mut()?.handshake(endpoint)))
    }

    #[cfg(not(feature = "curve"))]
    fn mechanism(&mut self, _endpoint: &Address) -> Option<Box<dyn Mechanism>> {
        None
    }

    fn unsent(&self) -> usize {
        self.zmtp.output.len() - self.written
    }

    /// Returns whether the session has requested a different connection from the current one.
    pub fn is_stale(&self, session: &impl Dialogue) -> bool {
        self.connection.as_ref() != session.connection()
    }

    /// Returns whether any output is still waiting to be written to the socket.
    pub fn is_sending(&self) -> bool {
        matches!(self.socket, Socket::Open(_)) && self.unsent() > 0
    }

    /// Returns whether the client is sending data faster than the member is reading it.
    pub fn is_congested(&self) -> bool {
        self.unsent() > CONGESTED_BYTES
    }

    /// Waits until `serve` has work to do. The future is safe to drop at any time.
    pub async fn ready(&mut self) -> io::Result<()> {
        let interest = match (self.unsent(), &mut self.socket) {
            (_, Socket::None) => return pending().await,
            (_, Socket::Connecting(connecting)) => {
                let connected = connecting.await;
                self.socket = Socket::None;
                let stream = connected?;
                stream.set_nodelay(true)?;
                self.socket = Socket::Open(stream);
                return Ok(());
            }
            (0, Socket::Open(_)) => Interest::READABLE,
            (CLOGGED_BYTES.., Socket::Open(_)) => Interest::WRITABLE,
            (_, Socket::Open(_)) => Interest::READABLE | Interest::WRITABLE,
        };
        if let Socket::Open(stream) = &self.socket {
            stream.ready(interest).await?;
        }
        Ok(())
    }

    /// Acts on the result of `ready`.
    pub fn on_ready(&mut self, ready: io::Result<()>, session: &mut impl Dialogue, now: Instant) {
        match ready {
            Ok(()) => self.serve(session, now),
            Err(error) => self.fail(session, &Broken::new(error.to_string()), now),
        }
    }

    /// Reads the available data and passes any complete frames to the session.
    pub fn serve(&mut self, session: &mut impl Dialogue, now: Instant) {
        if let Err(reason) = self.read(session, now) {
            self.fail(session, &reason, now);
        }
    }

    /// Periodically yields to other tasks. This is necessary because `ready` never yields while a member is sending
    /// continuously.
    pub async fn share_thread(&mut self) {
        if self.taken >= READ_BYTES {
            self.taken = 0;
            yield_now().await;
        }
    }

    fn read(&mut self, session: &mut impl Dialogue, now: Instant) -> Result<(), Broken> {
        let Socket::Open(stream) = &self.socket else {
            return Ok(());
        };
        if self.unsent() >= CLOGGED_BYTES {
            return Ok(());
        }
        match stream.try_read(&mut self.buffer) {
            Ok(0) => return Err(self.closed("the member has closed the connection".to_owned())),
            Ok(count) => {
                self.taken += count;
                self.zmtp.receive(&self.buffer[..count]);
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
            Err(error) => return Err(self.closed(error.to_string())),
        }
        // Stop if the session ends, because the remaining frames must not be delivered to the next session.
        while !self.is_stale(session) {
            match self.zmtp.next()? {
                Some(frame) => session.receive(&frame, now),
                None => break,
            }
        }
        Ok(())
    }

    fn write(&mut self) -> Result<(), Broken> {
        let Socket::Open(stream) = &self.socket else {
            return Ok(());
        };
        while self.written < self.zmtp.output.len() {
            match stream.try_write(&self.zmtp.output[self.written..]) {
                Ok(count) => self.written += count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                // Let `read` report the disconnect after it has processed any earlier frames, such as GOAWAY.
                Err(error) if is_hang_up(&error) => self.written = self.zmtp.output.len(),
                Err(error) => return Err(self.closed(error.to_string())),
            }
        }
        if self.written * 2 >= self.zmtp.output.len() {
            self.zmtp.output.drain(..self.written);
            self.written = 0;
        }
        Ok(())
    }

    /// Builds the error for a connection that the server has closed.
    fn closed(&mut self, reason: String) -> Broken {
        if !self.zmtp.is_greeted() {
            let text =
                "closed without a greeting: the member stops, or this is the etcd API over TLS";
            return Broken::new(text);
        }
        if let Some(connection) = self.connection.as_ref().filter(|_| !self.zmtp.is_open()) {
            if self.hung_up.len() >= remembered_max(&self.options) {
                self.hung_up.clear();
            }
            self.hung_up.insert(connection.endpoint.clone());
            #[cfg(feature = "curve")]
            if let Some(keyring) = &mut self.keyring {
                return keyring.rejected(&connection.endpoint);
            }
        }
        Broken::new(reason)
    }

    /// Closes the socket and notifies the session that the connection was lost.
    fn fail(&mut self, session: &mut impl Dialogue, reason: &Broken, now: Instant) {
        self.socket = Socket::None;
        if let Some(connection) = &self.connection {
            session.lost(connection.number, reason, now);
        }
    }
}
