//! The key of a client, and its renewal from a file or a command after the server has refused it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use secrecy::{ExposeSecret as _, SecretString};

use crate::sync::Mutex;
use crate::weaviate::http::connection::Connection;
use crate::weaviate::http::secret::usable_key;

/// How long a key that has worked may be refused before that is final.
const REFUSED_KEY_GRACE_PERIOD: Duration = Duration::from_mins(2);
/// How long a file or a command may take to provide a new key.
const KEY_RENEWAL_TIMEOUT: Duration = Duration::from_mins(1);

/// Returns the current key, if it can. It may block.
type ApiKeyProvider = Arc<dyn Fn() -> Option<SecretString> + Send + Sync>;

/// The keys that all clients of a connection share. Other programs build a [`Connection`] field by field, so it gets none for them,
/// and they are found by its address and its first key.
static SHARED_KEYS: Mutex<Vec<(Connection, Arc<RenewableKey>)>> = Mutex::new(Vec::new());

impl Connection {
    /// Makes every client of this connection ask `source` for a new key when the server refuses the current one.
    pub(crate) fn renew_key_with(
        &self,
        source: impl Fn() -> Option<SecretString> + Send + Sync + 'static,
    ) {
        let key = RenewableKey::new(self, Some(Arc::new(source)));
        let mut shared = SHARED_KEYS.lock();
        shared.retain(|(other, _)| !self.has_same_key_as(other));
        shared.push((self.clone(), key));
    }

    fn has_same_key_as(&self, other: &Connection) -> bool {
        let [own, others] =
            [self, other].map(|it| it.api_key.as_ref().map(|key| key.expose_secret()));
        self.url == other.url && own == others
    }
}

pub(in crate::weaviate) struct RenewableKey {
    current: Mutex<Option<SecretString>>,
    source: Option<ApiKeyProvider>,
    /// Held during a renewal, so that calls that are refused together cause only one.
    renewal: tokio::sync::Mutex<()>,
    acceptance: Mutex<KeyAcceptance>,
    /// When the server last refused the key for a request that needs no permission.
    expired: Mutex<Option<Instant>>,
}

#[derive(Clone, Copy)]
enum KeyAcceptance {
    NeverAccepted,
    Accepted,
    RefusedSince(Instant),
}

impl RenewableKey {
    pub fn of(connection: &Connection) -> Arc<Self> {
        if let Some((_, key)) = SHARED_KEYS
            .lock()
            .iter()
            .find(|(known, _)| connection.has_same_key_as(known))
        {
            return key.clone();
        }
        let file = connection.key_file.clone().map(|path| {
            Arc::new(move || usable_key(&std::fs::read(&path).ok()?, "the key").ok())
                as ApiKeyProvider
        });
        RenewableKey::new(connection, file)
    }

    fn new(connection: &Connection, source: Option<ApiKeyProvider>) -> Arc<Self> {
        Arc::new(RenewableKey {
            current: Mutex::new(connection.api_key.clone()),
            source,
            renewal: tokio::sync::Mutex::default(),
            acceptance: Mutex::new(KeyAcceptance::NeverAccepted),
            expired: Mutex::new(None),
        })
    }

    pub fn current(&self) -> Option<String> {
        self.current
            .lock()
            .as_ref()
            .map(|key| key.expose_secret().to_owned())
    }

    /// Gets a new key from its file or command, unless another call has just done so. True if the key now differs from
    /// the refused one.
    pub async fn renew(&self, refused: Option<&str>) -> bool {
        let Some(source) = self.source.clone() else {
            return false;
        };
        let _alone = self.renewal.lock().await;
        if self.current().as_deref() == refused {
            let (sender, answer) = tokio::sync::oneshot::channel();
            // Not a task of the runtime, which would wait at its end for a command that hangs.
            let thread = std::thread::Builder::new().spawn(move || drop(sender.send(source())));
            // A file may be empty while it is being written, and a provider may be away.
            let answer = tokio::time::timeout(KEY_RENEWAL_TIMEOUT, answer).await;
            if let (Ok(thread), Ok(_)) = (thread, &answer) {
                // Detaching a thread that is about to end can crash the process; see `sync/runtime.rs`.
                let _ = thread.join();
            }
            if let Ok(Ok(Some(new))) = answer {
                *self.current.lock() = Some(new);
            }
        }
        self.current().as_deref() != refused
    }

    pub fn note_accepted(&self) {
        *self.acceptance.lock() = KeyAcceptance::Accepted;
    }

    pub fn note_expired(&self) {
        *self.expired.lock() = Some(Instant::now());
    }

    /// True shortly after [`RenewableKey::note_expired`]. A refusal in this time may be the reply to a request that was
    /// sent before the key worked again.
    pub fn has_just_expired(&self) -> bool {
        self.expired
            .lock()
            .is_some_and(|time| time.elapsed() < REFUSED_KEY_GRACE_PERIOD)
    }

    /// Records that the server has refused the key. True if a new key is worth waiting for: the key can be renewed, has
    /// worked before, and the grace period has not ended.
    pub fn note_refusal_and_check_renewable(&self) -> bool {
        let mut acceptance = self.acceptance.lock();
        if let KeyAcceptance::Accepted = *acceptance {
            *acceptance = KeyAcceptance::RefusedSince(Instant::now());
        }
        self.source.is_some()
            && matches!(*acceptance, KeyAcceptance::RefusedSince(time) if time.elapsed() < REFUSED_KEY_GRACE_PERIOD)
    }
}
